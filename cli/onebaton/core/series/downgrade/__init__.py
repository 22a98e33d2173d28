"""The parts from which a series describes the conversion of its database back. No I/O."""
