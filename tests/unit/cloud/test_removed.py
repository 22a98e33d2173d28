"""Which ports go with the settings that the repository has removed."""

import pytest

from onebaton.checks.cloud.removed import Origins, Removal, Unit, list_departures

GATE, ONED, NGINX = "opennebula-gate.service", "opennebula.service", "nginx.service"
PORTS = {5030: GATE, 2633: ONED, 2101: ONED, 8443: NGINX}
RUNS = Unit("/lib/systemd/system/any.service", "any", is_wanted=True, is_active=True)
SITE = "/etc/nginx/conf.d/site.conf"
LEADER = Origins(PORTS, dict.fromkeys(PORTS.values(), RUNS), numbers={SITE: frozenset({8443})})


@pytest.mark.parametrize(
    ("file", "former", "present", "items"),
    [
        ("onegate-server.conf", ":host: 0.0.0.0\n", "", ["port:5030"]),
        ("onegate-server.conf", ":port: 5030\n", ":port: 5031\n", ["port:5030"]),
        ("onegate-server.conf", ":host: 0.0.0.0\n:debug_level: 3\n", ":host: 0.0.0.0\n", []),
        ("oneflow-server.conf", ":host: 0.0.0.0\n", "", []),
        ("oned.conf", 'HM_MAD = [ ARGUMENTS = "-p 2101 -b 0.0.0.0" ]\n', "", ["port:2101"]),
        ("oned.conf", 'ONEGATE_ENDPOINT = "http://10.0.0.10:5030"\nPORT = 2633\n', "", []),
    ],
)
def test_only_a_service_s_own_address_or_port_takes_it_away(file, former, present, items):
    removal = Removal(settings={f"/etc/one/{file}": (former, present)})
    assert [one.item for one in list_departures(removal, LEADER, kept=(2633,))] == items


def test_a_port_goes_with_its_baked_file_only_if_its_service_still_runs():
    assert not list_departures(Removal(files={SITE: ("digest", "listen 8443;")}), LEADER, ())
    (departure,) = list_departures(Removal(files={SITE: ("digest", "")}), LEADER, ())
    assert departure.is_shown_by(Origins(units={NGINX: RUNS}))
    assert not departure.is_shown_by(Origins(units={NGINX: Unit(RUNS.path, is_wanted=True)}))
    assert not departure.is_shown_by(LEADER)
