"""OpenNebula 6.0."""

from onebaton.series.model import Series

SERIES = Series("6.0")
