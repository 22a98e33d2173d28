"""One file for each migrator, with its inverse as ``STEP``. ``chain.py`` finds them all."""
