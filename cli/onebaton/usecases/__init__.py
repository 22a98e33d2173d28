"""What an operator can do, one recipe each.

A module is imported when it is first used, so that help and usage errors do not wait for it.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from onebaton.usecases import (
        abort,
        adopt,
        assess,
        backup,
        bake,
        bootstrap,
        clones,
        configuration,
        destroy,
        doctor,
        drift,
        drill,
        execute,
        finalize,
        fsck,
        hypervisors,
        images,
        logs,
        park,
        password,
        proposal,
        recover,
        rehearse,
        replace,
        reports,
        restore,
        rollback,
        rollback_check,
        rollout,
        status,
        support,
        switchover,
        verify,
    )
else:

    def __getattr__(name: str) -> object:
        return importlib.import_module(f"{__name__}.{name}")
