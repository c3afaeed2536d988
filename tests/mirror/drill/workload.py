"""Starts and stops the applications, which are threads of `clients/workload/Workload.java`."""

import urllib.error
import urllib.request

from kafkas import HERE, JAVA

from harness.install import kafka_jars
from harness.process import free_port
from runner.install import digest, once
from runner.programs import LIMIT_SECONDS, eventually, run

from .model import APPLICATIONS, PARTITIONS, PRODUCERS


class Workload:
    def __init__(self, bed, sides):
        self._sides = sides
        self._port = free_port()
        self._folder = bed.path("applications")
        self._folder.mkdir()
        # The cluster of each running application.
        self._running = {}
        log = [f"-Dorg.slf4j.simpleLogger.{option}" for option in ["defaultLogLevel=warn", "showDateTime=true"]]
        java = [*JAVA, *log, "-cp", _class_path()]
        bed.program("workload", *java, "Workload", self._port, self._folder).wait_for(self._port)

    def arrange(self, model):
        """Runs each application where the model has it. A new instance starts before the old one stops."""
        wanted = {application: model.cluster_of(application) for application in APPLICATIONS}
        for application, cluster in wanted.items() - self._running.items():
            self._request("start", application, cluster)
        self._stop([application for application, cluster in self._running.items() if cluster != wanted[application]])
        self._running = wanted

    def stop(self, applications):
        """Stops groups before producers, which leaves the groups a backlog that they could skip."""
        if groups := [application for application in applications if application not in PRODUCERS]:
            self._stop(groups)
            self.wait_for_writes()
        self._stop([application for application in applications if application in PRODUCERS])

    def wait_for_writes(self):
        """Waits until each producer has written to all of its partitions again."""
        goals = {producer: len(self.values(producer)) + PARTITIONS for producer in PRODUCERS}
        for producer in PRODUCERS:
            eventually(
                f"{producer.name} can write in {self._running[producer]}",
                lambda producer=producer: len(self.values(producer)) >= goals[producer],
            )

    def values(self, application):
        """All values that were acknowledged to a producer, or delivered to a group, in either cluster."""
        file = self._folder / application.name
        # The last line may be incomplete.
        return set(file.read_text().split("\n")[:-1]) if file.exists() else set()

    def offsets(self, group, cluster):
        lines = self._request("offsets", group, cluster).splitlines()
        return {partition: int(offset) for partition, offset in map(str.split, lines)}

    def _stop(self, applications):
        clusters = {application: self._running.pop(application) for application in applications}

        def have_stopped():
            states = [self._request("stop", application, cluster) for application, cluster in clusters.items()]
            return "stopping" not in states

        eventually(f"{[application.name for application in applications]} have stopped", have_stopped)

    def _request(self, action, application, cluster):
        path = "/".join([action, self._sides[cluster].addresses, *application])
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self._port}/{path}", timeout=LIMIT_SECONDS) as response:
                return response.read().decode()
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{action} of {application.name} in {cluster}: {error.read().decode()}") from None


def _class_path():
    """Compiles the applications. Unlike the other clients, they need Kafka Streams."""
    jars = kafka_jars("streams")
    files = sorted((HERE / "clients/workload").glob("*.java"))
    name = f"mirror-workload-{digest(''.join(file.read_text() for file in files))}"
    classes = once(name, lambda folder: run("javac", "-cp", jars, "-d", folder, *files, limit=None))
    return f"{jars}:{classes}"
