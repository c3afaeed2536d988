"""Prints the lines that the runner reads, and contains functions to wait and to fail."""

import json
import os
import sys
import time
import traceback

BOOTSTRAP = os.environ["KLAMM_BOOTSTRAP"]
# The address of a broker's listener without TLS and login.
PLAINTEXT = os.environ["KLAMM_PLAINTEXT"]
# The addresses of all brokers; every topic has a replica on each.
BROKERS = sorted(os.environ["KLAMM_BROKERS"].split(","))
REPLICAS = len(BROKERS)
_FILTER = os.environ.get("KLAMM_CHECKS", "")
_LIMIT = 60.0
_out = sys.stdout


def check(name, function, *args):
    """Runs one check; any exception is a failure."""
    if _FILTER not in name:
        return
    _say({"begin": name})
    error = ""
    try:
        function(*args)
    except Exception:  # the runner decides what to do with it
        error = traceback.format_exc()[-3000:]
    _say({"check": name, "ok": not error, "detail": error})


def restart_broker(how):
    """Makes the runner restart the broker with "kill" or "stop", and returns when it responds again."""
    _say({"broker": how})
    assert sys.stdin.readline().strip() == "ready", "the runner did not restart the broker"


def kill_broker(number):
    """Makes the runner kill and restart the broker with this number, counted from 1."""
    _say({"kill": number})
    assert sys.stdin.readline().strip() == "ready", "the runner did not restart the broker"


def done():
    """Prints the last line and ends the program, even if threads are still running."""
    _say({"done": True})
    os._exit(0)


def same(expected, actual, what):
    assert expected == actual, f"{what}: expected {expected!r} but found {actual!r}"


def wait_until(what, holds, limit=_LIMIT):
    """Repeats a check until it succeeds, up to a deadline."""
    deadline = time.monotonic() + limit
    while not holds():
        assert time.monotonic() < deadline, f"waited in vain: {what}"
        time.sleep(0.02)


def _say(line):
    print(json.dumps(line), file=_out, flush=True)
