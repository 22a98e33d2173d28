"""The system datastore of the hosts' canary VM."""

from xml.etree import ElementTree as ET

import pytest

from onebaton.core.errors import StepFailedError
from onebaton.maintenance.hypervisors.datastores import choose_datastore


def store(number, driver, *, kind=1, state=0, cluster=0, free=10, more=""):
    return ET.fromstring(
        f"<DATASTORE><ID>{number}</ID><TM_MAD>{driver}</TM_MAD><TYPE>{kind}</TYPE>"
        f"<STATE>{state}</STATE><CLUSTERS><ID>{cluster}</ID></CLUSTERS><FREE_MB>{free}</FREE_MB>"
        f"<TEMPLATE>{more}</TEMPLATE></DATASTORE>"
    )


def vm(driver="ceph", requirements=""):
    return ET.fromstring(
        f"<VM><TEMPLATE><DISK><TM_MAD>{driver}</TM_MAD></DISK><AUTOMATIC_DS_REQUIREMENTS>"
        '("CLUSTERS/ID" @&gt; 0)</AUTOMATIC_DS_REQUIREMENTS></TEMPLATE><USER_TEMPLATE>'
        f"<SCHED_DS_REQUIREMENTS>{requirements}</SCHED_DS_REQUIREMENTS></USER_TEMPLATE></VM>"
    )


STORES = [
    store(0, "ssh", free=900),
    store(100, "ceph", kind=0, free=800),
    store(101, "ceph", more="<TIER>fast</TIER>"),
    store(102, "ceph", free=20),
    store(103, "ceph", state=1, free=800),
    store(104, "ceph", cluster=7, free=800),
]


@pytest.mark.parametrize(
    ("template", "chosen"),
    [(vm(), 102), (vm("ssh"), 0), (vm(requirements='TIER = "fast"'), 101), (vm("qcow2"), 0)],
)
def test_it_suits_the_template_and_its_disks(template, chosen):
    assert choose_datastore(template, STORES, 0) == chosen


@pytest.mark.parametrize("requirements", ["ID = 103", "ID = 104", "ID = ("])
def test_without_one_the_error_has_the_requirements(requirements):
    with pytest.raises(StepFailedError) as error:
        choose_datastore(vm(requirements=requirements), STORES, 0)
    assert requirements in error.value.summary
