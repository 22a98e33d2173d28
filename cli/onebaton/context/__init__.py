"""The configuration and the ports that a use case works with; each is built on first use.

Each class adds to the one before: ``Local``, ``Connected``, ``Guarded`` and ``Context``.
"""
