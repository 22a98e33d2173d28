"""What concerns the servers together: their data, their local disks, and their federation."""
