"""Patterns for what belongs to the operating system or the platform, not to the operator.

The inventory lists differences from the packages. These tables name the differences that every
machine has, or that a new node gets from its image and platform. A pattern also matches subpaths.
"""

import re
from collections.abc import Callable
from fnmatch import translate
from pathlib import PurePosixPath

from onebaton.machines.node.inspection.listening import OPENNEBULA_UNITS


def _matcher(*patterns: str) -> Callable[[str], bool]:
    either = re.compile(
        "|".join(translate(f"{glob}{end}") for glob in patterns for end in ("", "/*"))
    )
    return lambda text: either.match(text) is not None


def match_names(names: str) -> Callable[[str], bool]:
    return _matcher(*names.split())


def _below(directory: str, names: str) -> tuple[str, ...]:
    return tuple(f"{directory}/{name}" for name in names.split())


#: Where operators put logos and icons for FireEdge.
_WEB_IMAGES = "/usr/lib/one/fireedge/dist/client/assets/images"
#: OpenNebula's libraries and programs, to which drivers of third parties add their own.
PROGRAM_DIRECTORIES = ("/usr/lib/one", "/usr/share/one")
SEARCHED = (
    *("/etc", "/var/spool/cron", "/usr/local", "/var/lib/one", "/opt", "/var/lib/gems"),
    *PROGRAM_DIRECTORIES,
)
is_program_file = _matcher(*PROGRAM_DIRECTORIES)
is_web_image = _matcher(_WEB_IMAGES)
#: Data of services, which is too large or too volatile to carry: what it is, by directory.
SERVICE_DATA = {
    "/var/lib/prometheus": "the metrics of Prometheus",
    "/var/lib/alertmanager": "the silences of Alertmanager",
    "/var/lib/grafana": "the dashboards and users of Grafana",
    "/var/lib/influxdb": "the data of InfluxDB",
    "/var/lib/ldap": "the directory of OpenLDAP",
    "/var/lib/postgresql": "the databases of PostgreSQL",
    "/var/lib/redis": "the data of Redis",
}

#: Never items: a machine's identity, generated files, copies, and files that are read separately.
MACHINE_STATE = (
    *("*~", "*.dpkg-*", "*.ucf-*", "*.rpmnew", "*.rpmsave", "*.swp", "*/__pycache__", "*/.uuid"),
    *_below(
        "/etc",
        """passwd passwd- group group- shadow shadow- gshadow gshadow- subuid* subgid* .pwd.lock
        .updated machine-id machine-info hostname mailname adjtime mtab ssh/ssh_host_* hosts fstab
        resolv.conf shells ld.so.cache alternatives rc?.d rc.d/rc?.d security/opasswd .git*
        .etckeeper runit localtime timezone
        systemd/*.wants systemd/*.requires ssl/certs/ca-certificates.crt ssl/certs/java
        ssl/certs/????????.[0-9] ca-certificates.conf pki/ca-trust/extracted udev/hwdb.bin
        mysql/debian.cnf mysql/my.cnf dpkg/origins/default fonts/conf.d xml sgml apparmor.d/local
        python3*/debian_config console-setup one onecfg.conf onebaton *onebaton*""",
    ),
    *_below("/usr/lib/one", "*/node_modules sunstone/public/dist/main.js"),
    *_below("/usr/local", "man share/applications"),
    *_below(
        "/var/lib/one",
        """datastores remotes .one .ssh .ssh-oneprovision .onebaton-* vms config one.db* .cache
        sunstone sunstone_* fireedge backups/config .npm .pm2 .*_history .lesshst .viminfo .rnd
        .logrotate.status .bash_logout .bashrc .profile .bash_profile""",
    ),
    *_below("/var/spool/cron", "atjobs atspool"),
)
is_machine_state = _matcher(*MACHINE_STATE)

#: A file here replaces the whole unit of that name, whatever a release changes in it.
is_opennebula_unit_file: Callable[[str], object] = re.compile(
    r"/etc/systemd/system/opennebula[^/]*\.(service|timer|socket)"
).fullmatch

#: Written by the installer or the platform of every machine. New nodes have their own.
is_platform_file = _matcher(
    *_below(
        "/etc",
        """apt dpkg yum* dnf rpm pki/rpm-gpg cloud one-context* netplan network networks
        NetworkManager systemd/network systemd/resolved.conf* resolvconf dhcp udev default/grub*
        grub* kernel* initramfs-tools dracut* crypttab lvm mdadm selinux apparmor* sysconfig tuned
        locale* default/locale default/keyboard default/console-setup
        vconsole.conf X11 motd* update-motd.d issue* sudoers.d/90-cloud-init-users
        ssh/sshd_config.d/*cloud* pam.d/common-* authselect crypto-policies libaudit.conf
        popularity-contest.conf discover* papersize debian_version os-release hosts.allow hosts.deny
        systemd/system/default.target systemd/system/ctrl-alt-del.target mailcap qemu
        vmware-tools pki/nssdb pki/product* rhsm ec2_version amazon snapd*""",
    ),
)
#: Platform files that an operator has written, and that change how a front-end behaves. ``scan.sh``
#: finds further ones by their content.
_is_own_setting = _matcher(
    *_below(
        "/etc",
        """lvm/lvm*.conf udev/rules.d network/if-*.d NetworkManager/dispatcher.d apparmor.d
        sysconfig/ip*tables sysconfig/nftables.conf sysconfig/crond pki/nssdb/*.pem""",
    )
)
_is_generated_setting = _matcher(
    *_below("/etc/udev/rules.d", "*net* *cloud* *snap* *context*"), "/etc/apparmor.d/tunables"
)


def changes_behaviour(path: str) -> bool:
    return _is_own_setting(path) and not _is_generated_setting(path)


#: Of a front-end that is a hypervisor too, these stay with the hypervisor.
is_hypervisor_file = _matcher(*_below("/etc", "libvirt qemu* lxc openvswitch apparmor.d/libvirt"))
is_hypervisor_package = match_names(
    """libvirt-daemon* libvirt-clients qemu-system* qemu-kvm* ovmf swtpm* ksmtuned lxc lxcfs
    openvswitch-switch"""
)
HYPERVISOR_UNITS = ("opennebula-libvirt-exporter.service",)
#: Of a front-end that hosts nodes, these stay with the host. podman brings netbase, whose
#: script writes /etc/networks.
is_podman_file = _matcher(*_below("/etc", "containers cni networks"))
is_podman_package = match_names(
    """podman* crun runc conmon netavark aardvark-dns containernetworking-plugins containers-*
    container-selinux golang-github-containers-* buildah catatonit criu* passt* slirp4netns
    fuse-overlayfs uidmap"""
)
#: Replaced by ``declared.time_servers``.
is_time_file = _matcher(*_below("/etc", "chrony* ntp* systemd/timesyncd.conf*"))
#: An error in these locks onebaton out of a node, or stops its database.
is_delicate_file = _matcher(
    *_below(
        "/etc",
        """ssh pam.d security nsswitch.conf sudoers sudoers.d/opennebula* mysql my.cnf* nftables*
        iptables firewalld ufw environment ld.so.*""",
    )
)
#: Directories that many packages or operators put files into: never an item as a whole.
is_shared_directory: Callable[[str], object] = re.compile(
    "|".join(
        (
            *SEARCHED,
            r"/usr/local/(s?bin|etc|lib(64|exec)?|share|src|include|share/ca-certificates)",
            r"/usr/local/lib(64)?/python[\d.]+",
            *map(str, PurePosixPath(_WEB_IMAGES).parents),
            rf"{_WEB_IMAGES}(/\w+)?",
            r"/var/spool/cron/crontabs|/var/lib/one/datastores",
            r"/etc/(ssl|pki|systemd|sudoers\.d|cron\.\w+)(/[\w.-]+)*",
        )
    )
).fullmatch

#: Boot, network, guest tools and package management: the image has what its platform needs.
is_platform_package = match_names(
    """linux-* grub* shim* efibootmgr firmware-* *-microcode initramfs-tools* dracut* busybox*
    kmod udev init cloud-* one-context qemu-guest-agent open-vm-tools hyperv-daemons amazon-*
    ifupdown* netplan* network-manager isc-dhcp-* resolvconf systemd-* libnss-* libpam-systemd
    dbus* apt* dpkg* debian-* debconf* tasksel* task-* unattended-upgrades software-properties-*
    reportbug installation-report popularity-contest discover laptop-detect console-* keyboard-*
    kbd locales lvm2 mdadm cryptsetup* os-prober apparmor mariadb-* mysql-* galera-* ntp
    ntpsec* snapd"""
)
#: Ubuntu and RHEL enable these on every server, whether or not they are used.
is_preinstalled = match_names("open-iscsi iscsi-initiator-utils* nvme-cli sssd*")
#: Packages whose units a platform, the image's recipe or systemd itself enables.
_has_platform_units = match_names(
    """systemd systemd-* udev apt openssh-server mariadb-* mysql-* cloud-* one-context
    qemu-guest-agent"""
)


def is_platform_unit(unit: str, package: str) -> bool:
    """Whether an image has its own rule for a unit; ``package`` is empty for an operator's file."""
    is_ours = unit in OPENNEBULA_UNITS or unit.startswith("onebaton-")
    return is_ours or _has_platform_units(package)


#: The first user of a distribution's cloud images, and OpenNebula's own.
_USERS = "debian ubuntu admin ec2-user almalinux rocky centos cloud-user oneadmin"
PLATFORM_USERS = frozenset(_USERS.split())
_SAME_NAMES = """apache2 autofs bc ceph-common chrony cifs-utils cron git haproxy jq nfs-common
nginx postfix restic rsync rsyslog wget"""
#: Debian's names for packages of other distributions.
DEBIAN_NAMES = {
    **{name: name for name in _SAME_NAMES.split()},
    "cronie": "cron",
    "nfs-utils": "nfs-common",
    "glusterfs-fuse": "glusterfs-client",
    "nginx-core": "nginx",
    "nginx-light": "nginx",
}
#: Where Debian's packages read what those of other distributions read in these directories.
DEBIAN_PLACES = {
    "/etc/httpd": "/etc/apache2/sites-enabled",
    "/etc/nginx/default.d": "/etc/nginx/sites-enabled/default",
    "/etc/haproxy/conf.d": "/etc/haproxy/haproxy.cfg",
    "/etc/openldap": "/etc/ldap",
    "/etc/php.d": "/etc/php",
    "/etc/php-fpm.d": "/etc/php",
    "/etc/exim": "/etc/exim4",
}
DEBIAN_UNITS = {"crond.service": "cron.service", "chronyd.service": "chrony.service"}

#: The kernel's own file systems, and those of a machine's system disks and containers.
is_system_mount = match_names(
    """/proc /sys /dev /run /boot /efi /snap /tmp /var/tmp /var/log /var/cache /var/lib/mysql
    /var/lib/containers /var/lib/docker /var/lib/nfs /var/snap /etc/hosts /etc/hostname
    /etc/resolv.conf"""
)
#: These are a machine's own, unless they come from the network.
SYSTEM_PARTITIONS = ("/", "/var", "/var/lib", "/usr", "/home", "/srv", "/opt", "/root")
#: Time servers that a distribution sets.
is_default_time_server = _matcher("*.pool.ntp.org", "pool.ntp.org", "ntp.ubuntu.com", "169.254.*")
