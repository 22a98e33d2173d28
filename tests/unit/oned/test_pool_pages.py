"""Reading pools in pages."""

from dataclasses import dataclass, field

import pytest

from onebaton.core.errors import StepFailedError
from onebaton.machines.oned.api import PAGE
from onebaton.machines.oned.pools import read_pool


@dataclass
class Api:
    """Answers with a page of ``count`` VMs, or with ``answer``."""

    count: int = 0
    answer: str = ""
    calls: list[tuple[object, ...]] = field(default_factory=list)

    def request(self, _endpoint: str, method: str, *parameters: int) -> str:
        self.calls.append((method, *parameters))
        if self.answer:
            return self.answer
        _, start, end, _ = parameters
        vms = (f"<VM><ID>{number}</ID></VM>" for number in range(self.count)[start : start - end])
        return f"<VM_POOL>{''.join(vms)}</VM_POOL>"


@pytest.mark.parametrize("count", [0, PAGE, 2 * PAGE + 1])
def test_all_vms_are_read_in_pages(count):
    api = Api(count)
    assert [int(vm.findtext("ID")) for vm in read_pool(api, "", "VM")] == [*range(count)]
    starts = range(0, count + 1, PAGE)
    assert api.calls == [("vmpool.infoextended", -2, start, -PAGE, -1) for start in starts]


@pytest.mark.parametrize(
    ("pool", "tag", "call"),
    [
        ("host", "HOST", ("hostpool.info",)),
        ("datastore", "DATASTORE", ("datastorepool.info",)),
        ("network", "VNET", ("vnpool.info", -2, 0, -PAGE)),
    ],
)
def test_each_pool_has_its_call(pool, tag, call):
    api = Api(answer=f"<POOL><{tag}><ID>4</ID></{tag}></POOL>")
    assert [found.findtext("ID") for found in read_pool(api, "", pool)] == ["4"]
    assert api.calls == [call]


def test_a_truncated_answer_is_an_error():
    with pytest.raises(StepFailedError):
        [*read_pool(Api(answer="<VM_POOL><VM></VM>"), "", "VM")]
