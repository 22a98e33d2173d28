"""The loop on each node that keeps its server sound while onebaton does not run.

The bake copies this package into the image. So it imports nothing else of onebaton, and no library
but PyMySQL and prometheus_client. ``rules.py`` decides, ``observer.py`` reads, and ``machine.py``
acts. ``tests/raft`` runs the rules against a model of ``oned``.
"""
