"""Checks that the configured release can be baked on the configured operating system.

This is not a rule of loading: ``--version`` and clones also name images that were baked before, on
another system.
"""

from collections.abc import Callable

from onebaton.core.config.distributions import Distribution, baseline, choose_for_release
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.errors import ConfigError
from onebaton.core.series.catalogue import series_of


def check_base(config: ClusterConfig, warn: Callable[[str], None]) -> Distribution:
    """Return the system of new images; raises ConfigError if it does not support the release."""
    key, base = config.base_setting
    version, system = config.image.version, config.image.distribution_of(base)
    if not system.supports(version):
        problem = (
            f"OpenNebula {version} is not supported on {system.name}, which is for "
            f"{system.releases}"
        )
        # The baseline also stands for systems without a file, and for packages built by oneself.
        if system is not baseline() and not system.supports(series_of(version)):
            fit = choose_for_release(version)
            other = f", or name {fit.name} in `image.repository.url` and `{key}`" if fit else ""
            raise ConfigError(problem, resolution=f"Choose another `image.version`{other}.")
        warn(problem)
    if not system.tested:
        warn(f"images of {system.name} are untested: try this one in a clone first")
    return system
