"""A leader that is frozen during an upload and continues after another one took over does no harm."""

import json
import threading
import time

from bed.audit import audit
from harness import records
from runner.programs import eventually

# Number of records of one kilobyte. They must not fit into the socket buffers, which the kernel would still send for a
# frozen process.
RECORDS = 30_000
# With this limit, an upload takes longer than every wait in this check.
KILOBYTES_PER_SECOND = 100


def test_a_late_upload_of_a_former_leader_does_no_harm(world):
    rounds = world.either(2, 20)
    store = world.bucket()
    cluster = world.cluster(store, size=3)
    settings = {"klamm_table_flush_ms": 1000, "local_retention_ms": 1000}
    cluster.create("orders", klamm_table_enable="true", **settings)
    records.produce(cluster, "orders", range(RECORDS), value=records.noise)
    epochs = Epochs(world.duckdb(cluster, store, "orders"))
    for nth in range(1, rounds + 1):
        cluster.wait_until_archived("orders", nth * RECORDS)
        store.proxy.add("bandwidth", "upstream", rate=KILOBYTES_PER_SECOND)
        writes = cluster.requests("put")
        records.produce(cluster, "orders", range(nth * RECORDS, (nth + 1) * RECORDS), value=records.noise)
        eventually("records and rows are on their way", lambda writes=writes: cluster.requests("put") >= writes + 2)
        (partition,) = cluster.status("orders")
        assert partition["log"]["end"] < partition["log_end"], "the upload is over"
        zombie = cluster.leader("orders")
        epoch = epochs.seen[-1]
        zombie.process.halt()
        cluster.leader("orders", other_than=zombie)
        # Alternate between two cases: the next leader has already written the same object when the old one continues,
        # or both write it at the same time.
        if nth % 2 == 0:
            store.proxy.remove("bandwidth")
            eventually("the next leader has written a manifest", lambda epoch=epoch: epochs.seen[-1] > epoch)
            zombie.process.go_on()
        else:
            zombie.process.go_on()
            store.proxy.remove("bandwidth")
    audit(world, cluster, store, "orders", (rounds + 1) * RECORDS, value=records.noise)
    epochs.check()
    return (
        f"{(rounds + 1) * RECORDS} records, each once, after {rounds} leaders were frozen; "
        f"the manifest's epoch rose from {epochs.seen[0]} to {epochs.seen[-1]} in {len(epochs.seen)} looks"
    )


class Epochs:
    """Repeatedly reads the leader epoch in the partition's manifest."""

    def __init__(self, duckdb):
        eventually("there is a manifest", lambda: duckdb.files("manifest/**"))
        self.seen = []
        self._is_on = True
        self._thread = threading.Thread(target=self._look, args=[duckdb], daemon=True)
        self._thread.start()

    def _look(self, duckdb):
        while self._is_on:
            (text,) = duckdb.texts("manifest/**/head.json")
            self.seen.append(json.loads(text)["leader_epoch"])
            time.sleep(0.05)

    def check(self):
        assert self._thread.is_alive(), "the manifest could not be read"
        self._is_on = False
        self._thread.join()
        assert self.seen == sorted(self.seen), f"the manifest's epoch went back: {self.seen}"
