"""The marks around a script's output, wherever a stream is divided."""

from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from onebaton.machines.node.access.framing import Frame

#: Parts of marks, and other bytes.
TEXT = st.lists(st.sampled_from([b"\x01", b"\x01end-", b"\x01begin-", b"a", b"\n"])).map(b"".join)


@given(TEXT, TEXT, TEXT, st.booleans(), st.lists(st.integers(0, 150)))
def test_exactly_the_scripts_output_is_passed_on(greeting, own, goodbye, is_complete, places):
    frame = Frame("0123")
    ending = frame.end.encode() + goodbye if is_complete else b""
    stream = greeting + frame.begin.encode() + own + ending
    chunks = [stream[first:last] for first, last in pairwise([0, *sorted(places), None])]
    assert b"".join(frame.cut_stream(chunks)) == own
