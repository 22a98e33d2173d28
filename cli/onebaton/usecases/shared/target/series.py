"""``--version 7.4``: a series stands for the newest of its releases that the repository has."""

from dataclasses import replace

from onebaton.core.config.load import load
from onebaton.core.config.release_urls import is_series
from onebaton.core.config.types import secrets_in
from onebaton.core.options import Options
from onebaton.core.ports import Reporter
from onebaton.core.state.secrets import resolve, withhold_secret_env
from onebaton.machines.image.releases import find_newest
from onebaton.machines.image.repository import with_login


def resolve_series(options: Options, reporter: Reporter) -> Options:
    """Plans and the commands that resume a run then name that release."""
    series = options.version
    if series is None or not is_series(series):
        return options
    config = load(options.config, version=f"{series}.0", state=options.state, files=False)
    withhold_secret_env(*dict(secrets_in(config)).values())
    repository = config.image.repository
    if (source := repository.login) is not None:
        login = resolve(source, key="image.repository.login", reporter=reporter, aws=config.secrets)
        repository = with_login(repository, login)
    reporter.progress(f"looking for the newest release of {series}")
    version = find_newest(repository, series)
    reporter.note(f"the newest release of {series} in the repository is {version}")
    return replace(options, version=version)
