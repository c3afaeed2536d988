"""How often a service with one worker does its jobs, if the default concurrency makes calls time out in its queue."""

import collections
import concurrent.futures
import time

from receivers import Call, Receiver, Reply
from testbed import Testbed

from runner.programs import eventually

JOBS = 150
JOB_SECONDS = 0.3
# A tenth of the defaults, to save time.
OPTIONS = ["--call-timeout", "3s", "--retry-pauses", "100ms,1s,6s,12s"]


def main() -> None:
    runs: collections.Counter[bytes] = collections.Counter()

    def run_job(call: Call) -> Reply:
        time.sleep(JOB_SECONDS)
        runs[call.body] += 1
        return Reply()

    worker = concurrent.futures.ThreadPoolExecutor(1)
    with Testbed() as bed, Receiver(lambda call: worker.submit(run_job, call).result()) as receiver:
        bed.create("jobs")
        bed.push("jobs", "jobs", receiver.url, *OPTIONS)
        bed.wait_for_push("jobs", lambda status: status["state"] == "running")
        begun = time.monotonic()
        assert (
            bed.post("/v1/topics/jobs/records", [{"key": str(job), "value": job} for job in range(JOBS)]).status == 200
        )
        eventually("all jobs are done", lambda: len(runs) == JOBS, 600)
        # Repeated calls may still be in the worker's queue, or on their way.
        bed.wait_for_push("jobs", lambda status: status["progress"]["delivered"] >= JOBS)
        worker.shutdown()
        print(f"{JOBS} jobs ran {runs.total()} times in {time.monotonic() - begun:.0f} s")
