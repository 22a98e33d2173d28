"""OpenNebula 6.4."""

from onebaton.core.series.model import Series

SERIES = Series("6.4")
