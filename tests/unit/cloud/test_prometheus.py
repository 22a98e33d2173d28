"""``checks/cloud/prometheus.sh`` against functions that stand for systemd and promtool."""

import pytest

from onebaton.core import process, shell
from onebaton.machines.node.access.script_errors import read_error

PROGRAMS = """
systemctl() { if [ "$1" = is-enabled ]; then [[ $3 == *prometheus* ]]; else echo "$1"; fi; }
promtool() { ! grep wrong "${@: -1}"; }
patch_targets() { echo changed >> "$conf"; }
chgrp() { :; }
"""


@pytest.mark.parametrize(
    ("rules", "actions", "error"),
    [("right", ["restart", "start"], ""), ("wrong", [], "invalid-file")],
)
def test_prometheus_is_restarted_only_with_valid_rules(tmp_path, rules, actions, error):
    (tmp_path / "prometheus").mkdir()
    (tmp_path / "prometheus/prometheus.yml").write_text("right\n")
    (tmp_path / "prometheus/rules.yml").write_text(rules)
    script = shell.script("checks/cloud/prometheus.sh", zone_id=0, peers="")
    script = script.replace("/usr/share/one/prometheus/patch_datasources.rb", "patch_targets")
    script = PROGRAMS + script.replace("/etc/one", str(tmp_path))
    done = process.run(["bash", "-euo", "pipefail", "-c", script], timeout_s=60, check=False)
    assert (done.stdout.split(), read_error(done).id) == (actions, error)
