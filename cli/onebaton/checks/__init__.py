"""What tells whether the zone is healthy, and whether the cloud works."""
