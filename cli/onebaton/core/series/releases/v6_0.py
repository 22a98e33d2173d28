"""OpenNebula 6.0."""

from onebaton.core.series.model import Series

SERIES = Series("6.0")
