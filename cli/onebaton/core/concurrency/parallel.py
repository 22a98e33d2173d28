"""Concurrent calls, and calls with a timeout. All thread pools are here."""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial
from typing import TypeVar

from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget

K = TypeVar("K")
T = TypeVar("T")
#: A call that :func:`in_background` has started.
Running = Future


def call_each(
    calls: Mapping[K, Callable[[], T]], *, timeout_s: float | None = None
) -> dict[K, T | OnebatonError]:
    """Run all calls concurrently; return each result or error by its key.

    :param timeout_s: slower calls are omitted from the result, and run until their own deadlines.
        Without a timeout, all calls are awaited, even after ^C.
    """

    def answer(call: Callable[[], T]) -> T | OnebatonError:
        try:
            return call()
        except OnebatonError as error:
            return error

    pool = ThreadPoolExecutor(max_workers=max(1, len(calls)))
    try:
        running = {key: pool.submit(answer, call) for key, call in calls.items()}
        done, _ = wait(running.values(), timeout_s)
        return {key: future.result() for key, future in running.items() if future in done}
    finally:
        pool.shutdown(wait=timeout_s is None)


def on_each(
    hosts: Sequence[SshTarget], work: Callable[[SshTarget], T]
) -> dict[SshTarget, T | OnebatonError]:
    """As :func:`call_each`, for each machine and without a timeout: ``work`` needs its own."""
    return call_each({host: partial(work, host) for host in hosts})


def on_all(hosts: Sequence[SshTarget], work: Callable[[SshTarget], T]) -> dict[SshTarget, T]:
    """As :func:`on_each`, but raises the first error, once all have ended."""
    done: dict[SshTarget, T] = {}
    for host, answer in on_each(hosts, work).items():
        if isinstance(answer, OnebatonError):
            raise answer
        done[host] = answer
    return done


def map_limited(work: Callable[[K], T], items: Sequence[K], *, at_once: int) -> list[T]:
    """Work on many items, a few at a time. The first error is raised, and cancels the rest."""
    with ThreadPoolExecutor(max_workers=at_once) as pool:
        return list(pool.map(work, items))


@contextmanager
def in_background(call: Callable[[], T]) -> Iterator[Future[T]]:
    """Run a call in the background. The block's end waits for it, even if the block fails."""
    with ThreadPoolExecutor(max_workers=1) as pool:
        yield pool.submit(call)


@contextmanager
def repeating(call: Callable[[], bool], *, pause_s: float) -> Iterator[None]:
    """During the block, call after each pause until it returns ``False``. The end awaits a call."""
    has_left = threading.Event()

    def repeat() -> None:
        while not has_left.wait(pause_s) and call():
            pass

    with in_background(repeat) as running:
        try:
            yield
        finally:
            has_left.set()
    running.result()


def has_ended(call: Running[T], *, timeout_s: float) -> bool:
    return bool(wait([call], timeout_s).done)


def within(timeout_s: float, call: Callable[[], T], *, name: str) -> T:
    """Run a call with a timeout.

    :raises TimeoutError: the call then continues in a daemon thread called ``name``.
    """
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(call())
        except BaseException as error:  # noqa: BLE001 - raised again where it is waited for
            future.set_exception(error)

    threading.Thread(target=run, daemon=True, name=name).start()
    return future.result(timeout_s)
