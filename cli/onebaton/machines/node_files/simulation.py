"""Gives a clone's node simulated hosts and storage, as the driver ``dummy``."""

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.machines.node import oned_conf
from onebaton.machines.node.access.ssh import Ssh

_VM_MAD = """VM_MAD = [ NAME = "dummy", SUNSTONE_NAME = "Simulated", EXECUTABLE = "one_vmm_exec",
    TYPE = "xml", KEEP_SNAPSHOTS = "yes", LIVE_RESIZE = "yes", SUPPORT_SHAREABLE = "yes" ]"""
_IM_MAD = 'IM_MAD = [ NAME = "dummy", EXECUTABLE = "one_im_ssh", THREADS = 0 ]'


def install_simulator(ssh: Ssh, host: SshTarget) -> None:
    program = f"#!/usr/bin/env ruby\n{shell.text_of('machines/node_files/simulator.rb')}"
    script = shell.script("machines/node_files/simulate.sh")
    ssh.run(host, script, stdin=program, what="installing the simulated drivers")


def with_simulated_drivers(oned: str, monitord: str, vip: str) -> tuple[str, str]:
    """The texts of ``oned.conf`` and ``monitord.conf``; a later node has inherited these lines."""
    if "VM_MAD/dummy/NAME" not in oned_conf.find_attributes(oned, file="oned.conf"):
        oned += f"\n{_VM_MAD}\n"
    if "IM_MAD/dummy/NAME" not in oned_conf.find_attributes(monitord, file="monitord.conf"):
        monitord += f"\n{_IM_MAD}\n"
    # A simulated host reports only when it is asked, which by default takes 3 minutes of silence.
    monitord = oned_conf.without(monitord, "MONITORING_INTERVAL_HOST").rstrip()
    monitord += "\nMONITORING_INTERVAL_HOST = 20\n"
    # Without it, no VM with a token for OneGate can be created.
    oned = oned_conf.without(oned, "ONEGATE_ENDPOINT").rstrip()
    return f'{oned}\nONEGATE_ENDPOINT = "http://{vip}:5030"\n', monitord
