"""Runs a function with its own network, mounts and processes. All of them end with it, however it ends."""

import ctypes
import multiprocessing
import os
import signal
import traceback
from collections.abc import Callable
from multiprocessing.connection import Connection

from runner.programs import Skipped, need, run

_LIBC = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWNS, _CLONE_NEWPID, _CLONE_NEWNET = 0x20000, 0x20000000, 0x40000000
_PR_SET_PDEATHSIG = 1


def isolated(function: Callable[[], str | None]) -> str | None:
    """Returns the function's result. Its exception becomes an `AssertionError` with the same text, or stays
    `Skipped`."""
    if os.geteuid() != 0:
        raise Skipped("needs root, for namespaces")
    need("ip")
    reader, writer = multiprocessing.Pipe(duplex=False)
    if not (child := os.fork()):
        try:
            _enter(function, writer)
        finally:
            os._exit(0)
    writer.close()
    try:
        result = reader.recv()
    except KeyboardInterrupt:
        os.kill(child, signal.SIGKILL)
        raise
    finally:
        os.waitpid(child, 0)
    if isinstance(result, Exception):
        raise result
    return result


def _enter(function: Callable[[], str | None], results: Connection) -> None:
    try:
        _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        if _LIBC.unshare(_CLONE_NEWNS | _CLONE_NEWPID | _CLONE_NEWNET):
            raise Skipped(f"the machine refuses namespaces: {os.strerror(ctypes.get_errno())}")
        # Only a child is in the new namespace of processes. The kernel kills all others there when it ends.
        if first := os.fork():
            os.waitpid(first, 0)
            return
        _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        run("mount", "--make-rprivate", "/")
        run("mount", "-t", "proc", "proc", "/proc")
        results.send(function())
    except Skipped as reason:
        results.send(reason)
    except Exception as error:
        summary = str(error).partition("\n")[0] or repr(error)
        results.send(AssertionError(f"{summary}\n{traceback.format_exc()}"))
