"""Hook of mkdocs: pages and links that belong to the repository, outside of docs/."""

import logging
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

ROOT = Path(__file__).parents[1]
PAGES = ("CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")
EXAMPLE_LINK = re.compile(r"\[(?P<label>[^\]]+)\]\((?:\.\./)?(?P<path>examples/[^)]*)\)")


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the pages at the repository's root."""
    for name in PAGES:
        text = (ROOT / name).read_text("utf-8").replace("](docs/", "](")
        files.append(File.generated(config, name, content=text))


def on_page_markdown(markdown: str, **_: object) -> str:
    """Correct the links that leave docs/.

    The root's pages are beside the others in the site. examples/ is not part of it, so links to it
    are replaced by their paths.
    """
    for name in PAGES:
        markdown = markdown.replace(f"](../{name}", f"]({name}")
    return EXAMPLE_LINK.sub(_as_path, markdown)


def _as_path(link: re.Match[str]) -> str:
    label, path = link["label"], link["path"]
    if not (ROOT / path).exists():
        # A warning fails a strict build.
        logging.getLogger("mkdocs.hooks").warning("broken link to %s", path)
    return label if "examples/" in label else f"{label} (`{path}`)"
