"""The ECS scheduler of one daemon service.

API reference, read as the command line's model: https://docs.aws.amazon.com/AmazonECS/latest/APIReference/
Guide: https://docs.aws.amazon.com/AmazonECS/latest/developerguide/
"""

import math
import subprocess
import time

from runner.programs import binary

from .calls import TASK

RESTART_SECONDS = 2
HEALTH_CHECK_SECONDS = 0.5
# Assumed: how long a new task is pending.
PENDING_SECONDS = 5


class Service:
    def __init__(self, world):
        self._world, self._cloud = world, world.cloud
        self.cluster = self.name = self.configuration = None
        # The newest first.
        self.deployments = []
        self._next_check = 0

    def deploy(self, cluster, name, definition, configuration):
        """API_Deployment: a deployment begins as IN_PROGRESS."""
        self.cluster, self.name, self.configuration = cluster, name, configuration
        deployment = {"id": self._cloud.new_id("ecs-svc"), "taskDefinition": definition, "rolloutState": "IN_PROGRESS"}
        self.deployments.insert(0, deployment | {"failedTasks": 0})

    def describe(self):
        """API_Deployment: the newest is PRIMARY. Simpler: replaced ones stay ACTIVE, and never become INACTIVE."""
        statuses = ["PRIMARY"] + ["ACTIVE"] * len(self.deployments)
        return {
            "taskDefinition": self.deployments[0]["taskDefinition"],
            "desiredCount": len(self._machines()),
            "runningCount": sum(is_running(each.task) for each in self._machines()),
            "deploymentConfiguration": self.configuration,
            "deployments": [
                each | {"status": status} for each, status in zip(self.deployments, statuses, strict=False)
            ],
        }

    def tick(self):
        """API_DeploymentConfiguration: the minimum is rounded up, and a task counts when its health check passes.
        Assumed: this also holds for a daemon. Simpler: unhealthy tasks are not replaced, and alarms have no effect.
        Stricter: neither has the circuit breaker, which is reported not to apply to daemons (aws-cdk issue 38102).
        """
        with self._cloud.lock:
            if not (machines := self._machines()):
                return
            for machine in machines:
                self._keep_running(machine)
            primary, tasks = self.deployments[0], [machine.task for machine in machines]
        if primary["rolloutState"] != "IN_PROGRESS" or time.monotonic() < self._next_check:
            return
        self._next_check = time.monotonic() + HEALTH_CHECK_SECONDS
        healthy = [machine for machine in machines if self._is_healthy(machine)]
        old = [machine for machine, task in zip(machines, tasks, strict=True) if task.deployment is not primary]
        if not old and len(healthy) == len(machines):
            primary["rolloutState"] = "COMPLETED"
        # As many at once as the configuration allows.
        spare = len(healthy) - math.ceil(len(machines) * self.configuration["minimumHealthyPercent"] / 100)
        for machine in [machine for machine in old if machine in healthy][: max(0, spare)]:
            machine.stop(machine.task)

    def _machines(self):
        """ecs_services.html: a daemon has one task on each active instance. Stricter: ECS also stops the task of a
        draining instance, which here is left to the host script.
        """
        return [machine for machine in self._cloud.machines.values() if machine.ecs_status == "ACTIVE"]

    def _keep_running(self, machine):
        """ecs_services.html: each instance keeps one task. Assumed: the pause, and that a new task has the newest
        definition.
        """
        task = machine.task
        if task and task.poll() is None:
            return
        if task and task.returncode != 0:
            if task.restart_at is None:
                task.restart_at = time.monotonic() + RESTART_SECONDS
                # Assumed: a task that ends with an error counts. API_Deployment names only those that do not start
                # or fail their health check.
                task.deployment["failedTasks"] += 1
            if time.monotonic() < task.restart_at:
                return
        definition = self._cloud.task_definitions[self.deployments[0]["taskDefinition"]]
        (container,) = definition["containerDefinitions"]
        assert container["image"] in self._cloud.images, container["image"]
        sources = {volume["name"]: f"{machine.root}{volume['host']['sourcePath']}" for volume in definition["volumes"]}
        mounts = {mount["containerPath"]: sources[mount["sourceVolume"]] for mount in container["mountPoints"]}
        assert container["command"] == ["serve", "--config", "/etc/klamm/server.properties"]
        assert mounts["/etc/klamm"] == f"{machine.root}/etc/klamm"
        # All machines share one network stack, so each listens on its own address.
        for protocol in ["PLAINTEXT", "SASL_SSL"]:
            mounts[f"{protocol}://0.0.0.0:9092"] = f"{protocol}://{machine.address}:{self._world.client_port}"
        environment = {each["name"]: mounts[each["value"]] for each in container["environment"]}
        environment["AWS_ACCESS_KEY_ID"] = TASK
        task = machine.task = machine.spawn_broker(container["image"].split(":")[-1], environment)
        task.deployment, task.family, task.restart_at = self.deployments[0], definition["family"], None
        task.started_at = time.monotonic()
        task.health_check = [
            word.replace("127.0.0.1:9644", machine.admin).replace("/etc/klamm", mounts["/etc/klamm"])
            for word in container["healthCheck"]["command"][2:]
        ]

    def _is_healthy(self, machine):
        """API_DeploymentConfiguration: only a running task counts. Simpler: one check decides, without the start period
        and the retries of the task definition.
        """
        words = [binary(), *machine.task.health_check]
        environment = {"KLAMM_ADMIN": machine.admin}
        return (
            is_running(machine.task)
            and subprocess.run(words, env=environment, check=False, capture_output=True).returncode == 0
        )


def is_running(task):
    return bool(task) and task.poll() is None and time.monotonic() >= task.started_at + PENDING_SECONDS
