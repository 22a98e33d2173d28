"""onebaton upgrades high-availability OpenNebula front-ends by replacing them."""

__version__ = "0.6.0"
