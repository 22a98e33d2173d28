"""``bake`` and ``rebake`` without Packer: the images appear in a simulated cluster."""

from dataclasses import asdict, dataclass, field
from types import SimpleNamespace

import pytest
from tests.fakes.desired import SCHEMA
from tests.fakes.simulated.cluster import SimulatedCluster
from tests.unit.image.test_bake import GOOD

from onebaton.core.model.image import Image
from onebaton.machines.image.inputs import list_inputs
from onebaton.machines.image.recipe import Recipe


@dataclass
class Bakery:
    """:ivar openssl: the version that the distribution has now.

    :ivar supervisor: stands for onebaton's own files in the recipe.
    """

    cluster: SimulatedCluster
    openssl: int = 1
    supervisor: str = "first"
    baked: list[Image] = field(default_factory=list)
    _answers: dict[str, dict] = field(default_factory=dict)

    def install(self, patch: pytest.MonkeyPatch) -> None:
        patch.setattr("onebaton.usecases.bake.make_builder", self._make_builder)
        platform, boot = self.cluster.platform, self.cluster.platform.boot_trial

        def boot_trial(image: Image):
            platform.trial_answers = self._answers[image.digest]
            return boot(image)

        patch.setattr(platform, "boot_trial", boot_trial)

    def _make_builder(self, context) -> SimpleNamespace:
        config = context.config
        files = (*((line, "") for line in list_inputs(config)), ("supervisor", self.supervisor))
        recipe = Recipe(config.image.version, "fake", config.image.base, (), files)
        return SimpleNamespace(recipe=lambda: recipe, build=self._build)

    def _build(self, recipe: Recipe) -> Image:
        number = len(self.baked) + 1
        image = Image(
            name=f"localhost/fake:{recipe.version}-{number}",
            digest=f"sha256:{number:064}",
            version=recipe.version,
            schema=SCHEMA,
            platform=recipe.platform,
            base=recipe.base,
            recipe_digest=recipe.digest,
            built_at=f"2027-01-01T00:{number // 60:02}:{number % 60:02}Z",
            packer_version="1.6.6",
        )
        required = "".join(f"Required {k} version: {v}\n" for k, v in asdict(SCHEMA).items())
        self._answers[image.digest] = {
            "fact looked": (0, f"{GOOD}onebaton-fact package openssl 3.0.{self.openssl}\n"),
            "onedb version": (0, required),
        }
        self.baked.append(image)
        self.cluster.take_in(image)
        return image
