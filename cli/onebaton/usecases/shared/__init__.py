"""The parts of the recipes in ``usecases``. Unlike a feature's package, they take a Context."""
