"""OpenNebula 6.6."""

from onebaton.core.series.model import Series

SERIES = Series("6.6")
