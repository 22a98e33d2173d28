"""OpenNebula 6.6."""

from onebaton.series.model import Series

SERIES = Series("6.6")
