"""Shared data types: immutable values, no I/O.

Times are seconds since the epoch unless a name says otherwise; log indexes and terms are Raft's.
"""
