"""What every other part uses: ``cluster.yaml``, records, the state, the series, and plumbing."""
