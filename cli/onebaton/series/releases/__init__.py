"""Each file has one series as ``SERIES``. CONTRIBUTING.md has the steps for a new one."""
