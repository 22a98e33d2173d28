"""OpenNebula 6.2."""

from onebaton.core.series.model import Series

SERIES = Series("6.2", removed_drivers={"host": ("packet",)})
