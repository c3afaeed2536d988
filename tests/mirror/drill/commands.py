"""Runs `klamm mirror` for one mirror, and interrupts it."""

import json
import time
from typing import NamedTuple

from runner.programs import attempt, binary

from .waiting import until_passes


class Disturbance(NamedTuple):
    # One of `DISTURBANCES`, or "undisturbed".
    kind: str = "undisturbed"
    # The time from the start of the command to the kill.
    delay_seconds: float = 0


DISTURBANCES = ["repeated", "command killed", "controller killed"]


class Commands:
    def __init__(self, bed, side, name, log):
        self._bed = bed
        self._side = side
        self._name = name
        self._log = log

    def attempt(self, action, *words):
        done = attempt(*self._command_line(action, words))
        output = (done.stdout + done.stderr).strip()
        self._log(f"mirror {' '.join([action, self._name, *words])}: exit code {done.returncode}: {output}")
        return done

    def insist(self, action, *words):
        """Repeats a command until it succeeds, because obstacles such as a recent write pass by themselves."""

        def command_succeeds():
            done = self.attempt(action, *words)
            is_deleted_already = action == "delete" and "there is no mirror" in done.stderr
            assert done.returncode == 0 or is_deleted_already, f"{action}: {done.stdout}{done.stderr}"
            return done

        return until_passes(command_succeeds)

    def expect_failure(self, action, *words):
        """Returns the command's message."""
        done = self.attempt(action, *words)
        assert done.returncode != 0, f"`{action} {' '.join(words)}` has succeeded: {done.stdout}"
        assert "Usage:" not in done.stderr, done.stderr
        return done.stderr

    def order(self, disturbance, action, *words):
        """Runs a command with a disturbance, and then until it succeeds. So the result does not depend on timing."""
        if disturbance.kind == "repeated":
            self.insist(action, *words)
        elif disturbance.kind != "undisturbed":
            self._interrupt(disturbance, action, words)
        self.insist(action, *words)

    def states(self):
        """The state of each topic, and the whole status for messages."""
        done = attempt(*self._command_line("status", ["--output", "json"]))
        assert done.returncode == 0, done.stderr
        return {topic["name"]: topic["state"] for topic in json.loads(done.stdout)["topics"]}, done.stdout

    def _interrupt(self, disturbance, action, words):
        controller = until_passes(self._controller)
        command = self._bed.program(action, *self._command_line(action, words))
        time.sleep(disturbance.delay_seconds)
        self._log(f"mirror {action}: {disturbance.kind}")
        if disturbance.kind == "controller killed":
            controller.kill()
            controller.start()
        command.kill()

    def _controller(self):
        metadata = self._side.admin.list_topics(timeout=10)
        assert metadata.controller_id in metadata.brokers, "there is no controller"
        return next(
            broker for broker in self._side.brokers if broker.port == metadata.brokers[metadata.controller_id].port
        )

    def _command_line(self, action, words):
        admin = ",".join(f"127.0.0.1:{broker.admin_port}" for broker in self._side.brokers)
        variables = [f"KLAMM_BOOTSTRAP={self._side.addresses}", f"KLAMM_ADMIN={admin}"]
        return ["env", *variables, binary(), "mirror", action, self._name, *words]
