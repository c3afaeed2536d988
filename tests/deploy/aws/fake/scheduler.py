"""The ECS scheduler of one daemon service."""

import math
import subprocess
import time

from runner.programs import binary

RESTART_SECONDS = 2
HEALTH_CHECK_SECONDS = 0.5
# The smallest threshold of the circuit breaker.
FAILED_TASKS_MAX = 3


class Service:
    def __init__(self, world):
        self._world, self._cloud = world, world.cloud
        self.cluster = self.name = self.configuration = None
        # The newest first.
        self.deployments = []
        self._next_check = 0

    def deploy(self, cluster, name, definition, configuration):
        self.cluster, self.name, self.configuration = cluster, name, configuration
        deployment = {"id": self._cloud.new_id("ecs-svc"), "taskDefinition": definition, "rolloutState": "IN_PROGRESS"}
        self.deployments.insert(0, deployment | {"failedTasks": 0})

    def describe(self):
        statuses = ["PRIMARY"] + ["ACTIVE"] * len(self.deployments)
        return {
            "taskDefinition": self.deployments[0]["taskDefinition"],
            "desiredCount": len(self._machines()),
            "deploymentConfiguration": self.configuration,
            "deployments": [
                each | {"status": status} for each, status in zip(self.deployments, statuses, strict=False)
            ],
        }

    def tick(self):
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
        return [machine for machine in self._cloud.machines.values() if machine.ecs_status == "ACTIVE"]

    def _keep_running(self, machine):
        task = machine.task
        if task and task.poll() is None:
            return
        if task and task.returncode != 0:
            if task.restart_at is None:
                task.restart_at = time.monotonic() + RESTART_SECONDS
                self._count_failure(task.deployment)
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
        mounts["PLAINTEXT://0.0.0.0:9092"] = f"PLAINTEXT://{machine.address}:{self._world.client_port}"
        environment = {each["name"]: mounts[each["value"]] for each in container["environment"]}
        task = machine.task = machine.spawn_broker(container["image"].split(":")[-1], environment)
        task.deployment, task.family, task.restart_at = self.deployments[0], definition["family"], None
        task.health_check = container["healthCheck"]["command"][2:]

    def _count_failure(self, deployment):
        deployment["failedTasks"] += 1
        if deployment["rolloutState"] == "IN_PROGRESS" and deployment["failedTasks"] >= FAILED_TASKS_MAX:
            deployment |= {"rolloutState": "FAILED", "rolloutStateReason": "circuit breaker: tasks failed to start"}
            last = next(each for each in self.deployments if each["rolloutState"] == "COMPLETED")
            self.deploy(self.cluster, self.name, last["taskDefinition"], self.configuration)

    def _is_healthy(self, machine):
        words = [binary(), *machine.task.health_check]
        environment = {"KLAMM_ADMIN": machine.admin}
        return (
            machine.task.poll() is None
            and subprocess.run(words, env=environment, check=False, capture_output=True).returncode == 0
        )
