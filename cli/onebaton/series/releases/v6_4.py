"""OpenNebula 6.4."""

from onebaton.series.model import Series

SERIES = Series("6.4")
