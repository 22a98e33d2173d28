"""A zone on podman hosts, as it is recorded for each release."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from tests.fakes.simulated.commands import Commands

from onebaton.core.model.hosts import Placement
from onebaton.core.templates import part
from onebaton.machines.platform.terraform import find_executable

SETTINGS = """\
  kind: podman
  hosts: [host1, host2, host3]
  ssh: {user: deploy}
  bridge: br0
  vlan: 20
  mtu: 1500
  volumes: [/srv/datastores:/var/lib/one/datastores]
"""
NODE = {"address": "10.0.0.11", "image": "image:1", "image_digest": "sha256:1", "generation": "a"}
VARIABLES = {
    "cluster": "lab",
    "network": "onebaton-lab",
    "subnet": "10.0.0.0/24",
    "authorized_keys": "",
    "nodes": {"lab-a1": NODE},
    "hosts": {"lab-a1": "host1"},
}


def use_podman_hosts(zone: Commands) -> None:
    def place(specs) -> Placement:
        host_of = {spec.name: f"host{spec.name[-1]}" for spec in specs}
        new = tuple(name for name in host_of if name not in zone.cluster.machines)
        return Placement(host_of, new, has_containers=True)

    zone.edit("  kind: podman\n", SETTINGS)
    zone.cluster.platform.placement = place


def run_module(directory: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run Terraform for one node on a host. In place of ssh, a program discards the scripts."""
    shutil.copytree(part("terraform", "podman"), directory, dirs_exist_ok=True)
    (directory / "terraform.tfvars.json").write_text(json.dumps(VARIABLES))
    host = {"PODMAN_HOSTS": "host1", "PODMAN_SSH": "sh -c 'cat >/dev/null'", "PODMAN_SHELL": "sh"}
    return subprocess.run(
        [find_executable(), *words, "-input=false", "-no-color"],
        cwd=directory,
        env=os.environ | host | {"CHECKPOINT_DISABLE": "1"},
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
