"""Renders the files in ``templates/``, and finds these and other files that are not Python.

An undefined variable is an error with its location, not an empty text.
"""

import json
import re
import traceback
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

from onebaton.core.errors import ConfigError

_PACKAGE = Path(__file__).parents[1]
#: Their directory in an installed package, and in a checkout.
_PLACES = (_PACKAGE / "_parts", _PACKAGE.parents[1])


def part(*names: str) -> Path:
    """Path of a file or directory that is not Python, e.g. ``part("packer", "provision")``."""
    for place in _PLACES:
        path = place.joinpath(*names)
        if path.exists():
            return path
    raise FileNotFoundError(f"this installation lacks {'/'.join(names)}; reinstall onebaton")


#: Characters that Markdown takes for markup, anywhere or at the beginning of a line.
_MARKUP = re.compile(r"[\\`*_{}\[\]<>|#~$&]|^[+-]|^\d+(?=[.)]\s)")


def render_template(name: str, variables: Mapping[str, object]) -> str:
    """Render a template below ``templates/``.

    :raises ConfigError: if a variable is missing, or the template is missing or broken.
    """
    import jinja2  # most commands render nothing

    directory = part("templates")
    # Only HTML and XML are escaped. It would break configuration files and HCL, which have filters.
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader(directory),
        undefined=jinja2.StrictUndefined,
        autoescape=jinja2.select_autoescape(("html.j2", "xml.j2"), default=False),
        keep_trailing_newline=True,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    filters = {"hcl": hcl, "md": markdown, "moment": moment, "of_day": of_day, "seconds": seconds}
    environment.filters |= filters
    try:
        return environment.get_template(name).render(variables)
    except jinja2.UndefinedError as error:
        # Jinja2 reports the template and its line only in the traceback.
        places = [
            f"{frame.filename}, line {frame.lineno}"
            for frame in traceback.extract_tb(error.__traceback__)
            if Path(frame.filename).is_relative_to(directory)
        ]
        raise ConfigError(
            f"{places[-1] if places else directory / name}: {error.message}",
            details=[f"variables given: {', '.join(sorted(variables)) or 'none'}"],
            resolution="Give the template this variable, or correct its name.",
        ) from error
    except jinja2.TemplateSyntaxError as error:
        raise ConfigError(
            f"{directory / (error.name or name)}, line {error.lineno}: {error.message}",
            resolution="Correct the template.",
        ) from error
    except jinja2.TemplateNotFound as error:
        raise ConfigError(
            f"there is no template {directory / (error.name or name)}",
            resolution="Reinstall onebaton.",
        ) from error


def hcl(value: object) -> str:
    """A scalar or list as HCL2, without interpolation."""
    return json.dumps(value, ensure_ascii=False).replace("${", "$${").replace("%{", "%%{")


def markdown(value: object) -> str:
    """Escape a text for Markdown and its tables, so that nothing in it is markup.

    An invisible character after ``@`` keeps ``@name`` from notifying a person.
    """
    line = " ".join(str(value).split())
    return _MARKUP.sub(_escaped, line).replace("@", "@\u200b")


def _escaped(found: re.Match[str]) -> str:
    """Put a backslash before the markup; if it is a list's number, after it."""
    text = found[0]
    return f"{text}\\" if text.isdigit() else f"\\{text}"


def moment(at: float) -> str:
    """Seconds since the epoch as ``2026-11-22 14:15:00``, UTC."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M:%S")


def of_day(at: float | None, ms: bool = False) -> str:
    """Seconds since the epoch as ``14:15:00``, UTC; with ``ms`` as ``14:15:00.123``."""
    if at is None:
        return "-"
    text = datetime.fromtimestamp(at, UTC).strftime("%H:%M:%S.%f")
    return text[:-3] if ms else text[:-7]


def seconds(lasts_s: float | None) -> str:
    """Format ``4.1 s``; from 100 seconds on ``2 min 05 s``; a dash for ``None``."""
    if lasts_s is None:
        return "-"
    if lasts_s < 100:
        return f"{lasts_s:.1f} s"
    minutes, rest = divmod(round(lasts_s), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours} h {minutes:02d} min" if hours else f"{minutes} min {rest:02d} s"
