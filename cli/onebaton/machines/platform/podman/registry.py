"""Pushes images to the configured OCI registry, and pulls them to this machine by digest."""

import base64
import json
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from onebaton.core import process
from onebaton.core.config.registry import RegistryConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import ConfigError, RefusedError, UnavailableError
from onebaton.core.model.image import Image
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter
from onebaton.core.util.scratch import nameless_file
from onebaton.machines.platform.podman.images import CHANGE_TIMEOUT_S, TRANSFER_TIMEOUT_S, Podman

#: Reads a secret, given its source and the name of its setting.
ReadSecret = Callable[[SecretSource, str], Secret]


@dataclass(frozen=True)
class Registry:
    """Only this machine talks to the registry, so the login and the CA stay here."""

    settings: RegistryConfig
    podman: Podman
    reporter: Reporter
    read_secret: ReadSecret
    deadline_factor: float = 1.0

    def locate(self, image: Image) -> str:
        """A pushed image's reference in this registry, which may be a mirror of its first one."""
        return f"{self.settings.url}@{image.registry.rpartition('@')[2]}"

    def push(self, image: Image) -> Image:
        """Push an image of this machine, and return it with its reference by digest."""
        url, tag = self.settings.url, image.name.rpartition(":")[2]
        self.reporter.progress(f"pushing {image.short} to {url}")
        with tempfile.NamedTemporaryFile() as written:
            self._transfer(
                ["push", f"--digestfile={written.name}", image.name, f"docker://{url}:{tag}"],
                f"the image {image.short} cannot be pushed to {url}",
            )
            pushed = replace(image, registry=f"{url}@{Path(written.name).read_text().strip()}")
        # podman converts an image whose format the registry refuses, and that changes its id.
        # This transfers no layers.
        self._fetch(pushed)
        self.reporter.note(f"pushed {image.short} to {url}")
        return pushed

    def pull(self, image: Image) -> None:
        """Pull a pushed image, and give it its name. Any failure is an error."""
        self.reporter.progress(f"pulling {image.short} from {self.settings.url}")
        self._fetch(image)
        self.reporter.note(f"pulled {image.short} from {self.settings.url}")

    def _fetch(self, image: Image) -> None:
        reference = self.locate(image)
        pulled = self._transfer(
            ["pull", f"docker://{reference}"],
            f"the image {image.short} cannot be pulled from {self.settings.url}",
            " If the registry has lost the image, bake another: onebaton bake --force",
        )
        found = f"sha256:{pulled.split()[-1]}"
        try:
            if found != image.digest:
                raise RefusedError(
                    f"{reference} is not the image {image.short}",
                    details=[f"expected the id {image.digest}", f"found {found}"],
                    resolution="If the lock file was edited, restore it from git. Otherwise, let "
                    "the registry accept OCI images, then run: onebaton bake --force",
                )
            self.podman.run(["tag", found, image.name])
        finally:
            # With this second name, the image would outlast `images prune`.
            self.podman.run(["image", "rm", reference], timeout_s=CHANGE_TIMEOUT_S, check=False)

    def _transfer(self, args: list[str], failure: str, remedy: str = "") -> str:
        verb, *rest = args
        with self._access() as options:
            done = self.podman.run(
                [verb, "--quiet", "--tls-verify=true", *options, *rest],
                timeout_s=TRANSFER_TIMEOUT_S * self.deadline_factor,
                check=False,
            )
        if done.status != 0:
            raise UnavailableError(
                failure,
                details=done.stderr.strip().splitlines()[-process.SHOWN_LINES :],
                resolution="Check the registry and `image.registry` (url, login, ca), then run "
                f"the same command again.{remedy}",
            )
        return done.stdout

    @contextmanager
    def _access(self) -> Iterator[list[str]]:
        """podman's options for the login and the CA."""
        options = []
        with ExitStack() as stack:
            if self._auth_file is not None:
                file = stack.enter_context(nameless_file())
                file.write_text(self._auth_file.reveal())
                options.append(f"--authfile={file}")
            if self.settings.ca is not None:
                directory = stack.enter_context(tempfile.TemporaryDirectory())
                shutil.copyfile(self.settings.ca, Path(directory, "ca.crt"))
                options.append(f"--cert-dir={directory}")
            yield options

    @cached_property
    def _auth_file(self) -> Secret | None:
        """The login for the registry's host alone, as in containers-auth.json(5)."""
        if self.settings.login is None:
            return None
        login = self.read_secret(self.settings.login, "image.registry.login").reveal()
        if ":" not in login:
            raise ConfigError(
                "image.registry.login is not USER:PASSWORD",
                resolution="Put the user and a colon before the password or token.",
            )
        host, encoded = self.settings.url.partition("/")[0], base64.b64encode(login.encode())
        return Secret(json.dumps({"auths": {host: {"auth": encoded.decode()}}}))
