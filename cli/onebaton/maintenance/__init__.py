"""What operators do between upgrades, and the upgrade of the hypervisors."""
