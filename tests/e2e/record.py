"""Makes ``docs/rollout.svg``: a real rollout as a terminal showed it, several times as fast.

``python -m tests.e2e.record`` founds a zone of three on this machine, rolls it, and removes it.
"""

import os
import pty
import select
import shutil
import time
from collections.abc import Sequence
from html import escape
from itertools import groupby
from pathlib import Path

import pyte
from tests.e2e.demo import NEW, OLD
from tests.e2e.lab import ROOT, Lab

#: Its folder is in the picture.
LAB = Lab(Path("/srv/cloud"), "cloud", "10.201.8")
COLUMNS, ROWS = 96, 28
#: Size of a character in the picture.
WIDTH, HEIGHT = 8.4, 18
#: Seconds of the rollout between two frames, and how long a frame is shown.
EVERY_S, SHOWN_S = 0.8, 0.2
#: Frames for which the question and the end stay.
REST = 25
COLOURS = {
    "default": "#d7dae0", "black": "#7f848e", "red": "#f07178", "green": "#98c379",
    "brown": "#e5c07b", "blue": "#61afef", "magenta": "#c678dd", "cyan": "#56b6c2",
    "white": "#ffffff",
}  # fmt: skip
PICTURE = """\
<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {height}" font-size="14">
<style>
text {{ font-family: ui-monospace, "DejaVu Sans Mono", Menlo, monospace; white-space: pre }}
.film {{ transform: translateY(-{last}px); animation: film {lasts:g}s steps({count}) infinite }}
@keyframes film {{ from {{ transform: none }} to {{ transform: translateY(-{strip}px) }} }}
@media (prefers-reduced-motion) {{ .film {{ animation: none }} }}
</style>
<defs>{rows}</defs>
<rect width="100%" height="100%" rx="8" fill="#1e222a" stroke="#4b5263"/>
<svg x="12" y="10" width="{inner:.0f}" height="{screen}"><g class="film">{frames}</g></svg>
</svg>
"""


def record(argv: Sequence[str]) -> list[list[str]]:
    """Run a command in a terminal of its own; the rows of its screen at equal intervals, as SVG."""
    screen = pyte.Screen(COLUMNS, ROWS)
    stream = pyte.ByteStream(screen)
    stream.feed(f"$ {' '.join(argv)}\r\n".encode())
    child, terminal = pty.fork()
    if not child:
        os.environ |= {"TERM": "xterm-256color", "COLUMNS": str(COLUMNS), "LINES": str(ROWS)}
        os.chdir(LAB.folder)
        os.execvp(argv[0], argv)  # noqa: S606 - the command to record, without a shell
    frames = [draw(screen)]
    answered = False
    due = time.monotonic()
    while True:
        if select.select([terminal], [], [], max(0.0, due - time.monotonic()))[0]:
            try:
                stream.feed(os.read(terminal, 65536))
            except OSError:  # the command ended
                break
        else:
            frames.append(draw(screen))
            due += EVERY_S
            if not answered and any("[y/N]" in row for row in screen.display):
                frames += [frames[-1]] * REST
                answered = bool(os.write(terminal, b"y\n"))
    _, status = os.waitpid(child, 0)
    assert os.waitstatus_to_exitcode(status) == 0, "\n".join(screen.display)
    return [*frames, *[draw(screen)] * REST]


def draw(screen: pyte.Screen) -> list[str]:
    """Each row as one element; a piece of one colour is as wide as its characters, in any font."""
    rows = []
    for y in range(ROWS):
        line, x, row = screen.buffer[y], 0, ""
        for (colour, bold), cells in groupby(
            (line[column] for column in range(COLUMNS)), lambda cell: (cell.fg, cell.bold)
        ):
            piece = "".join(cell.data for cell in cells)
            if text := piece.rstrip():
                row += (
                    f'<text x="{x * WIDTH:.1f}" y="14" textLength="{len(text) * WIDTH:.1f}" '
                    f'fill="{COLOURS.get(colour, f"#{colour}")}" '
                    f'font-weight="{700 if bold else 400}">{escape(text)}</text>'
                )
            x += len(piece)
        rows.append(row)
    return rows


def picture(frames: list[list[str]]) -> str:
    """The frames one below the other, pulled past a window; equal rows are in the file once."""
    rows = dict.fromkeys(row for frame in frames for row in frame if row)
    numbers = {row: number for number, row in enumerate(rows)}
    uses = (
        f'<use href="#r{numbers[row]}" y="{(number * ROWS + y) * HEIGHT}"/>'
        for number, frame in enumerate(frames)
        for y, row in enumerate(frame)
        if row
    )
    screen = ROWS * HEIGHT
    return PICTURE.format(
        width=COLUMNS * WIDTH + 24,
        height=screen + 20,
        inner=COLUMNS * WIDTH,
        screen=screen,
        count=len(frames),
        lasts=len(frames) * SHOWN_S,
        strip=len(frames) * screen,
        last=(len(frames) - 1) * screen,
        rows="".join(f'<g id="r{number}">{row}</g>' for row, number in numbers.items()),
        frames="".join(uses),
    )


def main() -> None:
    """Found a zone, roll it in a terminal, and write the picture."""
    LAB.prepare(version=NEW)
    LAB.onebaton("destroy", "--yes")
    for version in (OLD, NEW):
        LAB.onebaton("bake", "--version", version)
    LAB.onebaton("bootstrap", "--version", OLD)
    (ROOT / "docs" / "rollout.svg").write_text(picture(record(["onebaton", "rollout"])))
    LAB.onebaton("destroy", "--yes")
    LAB.onebaton("images", "prune", "--keep", "0", "--yes")
    shutil.rmtree(LAB.folder)


if __name__ == "__main__":
    main()
