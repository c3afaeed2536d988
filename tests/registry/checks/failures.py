"""While brokers fail, no acknowledged id is lost, missing at any broker, or given to a second schema."""

import collections
import concurrent.futures
import itertools
import os
import threading
from typing import NamedTuple

from api import SKIPPED_IDS, UNAVAILABLE, label_in, refusal, tolerating_outages, when_available
from exchange import Exchange
from runner.programs import eventually
from serializers import all_clients
from sites import SCHEMAS, Testbed

KILLS = int(os.environ.get("KLAMM_KILLS", "8"))
VERSIONS_PER_WRITER = 5


class Registration(NamedTuple):
    subject: str
    label: str
    schema_id: int


class Load:
    """Two writers for each broker. All compete for the same subjects, and half of them also for the same schemas."""

    def __init__(self, site):
        self._endpoints = site.endpoints()
        self._is_over = threading.Event()
        self._acknowledged = {endpoint: [] for endpoint in self._endpoints}
        self._pool = concurrent.futures.ThreadPoolExecutor(2 * len(self._endpoints))
        self._writers = [
            self._pool.submit(self._write, endpoint, series)
            for endpoint in self._endpoints
            for series in ["shared", endpoint.url]
        ]

    def __enter__(self):
        return self

    def __exit__(self, *_error):
        self._is_over.set()
        self._pool.shutdown()
        self._raise_failures()

    def _write(self, endpoint, series):
        for number in itertools.count():
            subject = f"load-{number // VERSIONS_PER_WRITER}"
            label = f"{series} {number}"
            schema_id = when_available(endpoint.register, subject, label)
            self._acknowledged[endpoint].append(Registration(subject, label, schema_id))
            # A consumer may ask any broker now. "Not found" would make it fail for good.
            for other in self._endpoints:
                with tolerating_outages():
                    assert other.label_of(schema_id) == label, f"{schema_id} is not {label} at {other.url}"
            if self._is_over.is_set():
                return

    def _raise_failures(self):
        for writer in self._writers:
            if writer.done():
                writer.result()

    def wait_for_progress(self, endpoints):
        goals = {endpoint: len(self._acknowledged[endpoint]) + 5 for endpoint in endpoints}

        def has_progressed():
            self._raise_failures()
            return all(len(self._acknowledged[endpoint]) >= goal for endpoint, goal in goals.items())

        eventually("each broker registers schemas", has_progressed)

    def audit(self):
        """Compares each broker with the acknowledgements. Writers retry, so these cover all that is stored."""
        acknowledged = set(itertools.chain(*self._acknowledged.values()))
        ids = {registration.schema_id for registration in acknowledged}
        assert len(ids) == len(acknowledged), "an id has two schemas"
        assert len({registration.label for registration in acknowledged}) == len(ids), "a schema has two ids"
        assert max(ids) - len(ids) < SKIPPED_IDS, "ids are skipped although nothing was lost"
        counts = collections.Counter(registration.subject for registration in acknowledged)
        for endpoint in self._endpoints:
            entries = _all_versions(endpoint)
            stored = {Registration(entry["subject"], label_in(entry), entry["id"]) for entry in entries}
            assert stored == acknowledged, f"{endpoint.url} differs in {stored ^ acknowledged}"
            assert len(entries) == len(stored), "a schema has two versions"
            assert all(entry["version"] <= counts[entry["subject"]] for entry in entries), "a version is skipped"
        return f"{len(ids)} schemas"


def _all_versions(endpoint):
    entries = []
    while page := when_available(endpoint.get, f"/schemas?subjectPrefix=load-&offset={len(entries)}&limit=1000"):
        entries += page
    return entries


def kill_leaders(site, count):
    with Load(site) as load:
        load.wait_for_progress(site.endpoints())
        for _ in range(count):
            site.wait_for_replicas()
            leader = site.leader(SCHEMAS)
            leader.kill()
            load.wait_for_progress(site.endpoints())
            leader.start()
            load.wait_for_progress(site.endpoints())
    return load


def test_ids_survive_the_kill_of_a_leader():
    with Testbed() as bed:
        return kill_leaders(bed.site(), 1).audit()


def test_clients_read_each_other_after_many_kills():
    with Testbed() as bed:
        site = bed.site()
        exchange = Exchange(all_clients(bed)).create_topics(site)
        exchange.write(site)
        load = kill_leaders(site, KILLS)
        load.audit()
        site.kill()
        for broker in site.brokers:
            broker.start()
        summary = load.audit()
        exchange.write(site)
        return f"{KILLS} kills, {summary}, {exchange.read(site)} values decoded"


def test_a_frozen_leader_assigns_no_id_of_its_successor():
    with Testbed() as bed:
        site = bed.site()
        with Load(site) as load:
            for number in range(3):
                load.wait_for_progress(site.endpoints())
                site.wait_for_replicas()
                leader = site.leader(SCHEMAS)
                leader.process.halt()
                successor = site.endpoint(site.leader(SCHEMAS, other_than=leader))
                label = f"meanwhile {number}"
                schema_id = when_available(successor.register, "other", label)
                leader.process.go_on()
                assert when_available(site.endpoint(leader).label_of, schema_id) == label
            load.wait_for_progress(site.endpoints())
        return load.audit()


def test_without_a_majority_known_ids_are_served_and_others_are_not_denied():
    with Testbed() as bed:
        site = bed.site()
        known = site.endpoint().register("events", "known")
        site.wait_for_replicas()
        leader = site.leader(SCHEMAS)
        survivor, follower = (broker for broker in site.brokers if broker is not leader)
        endpoint = site.endpoint(survivor)
        assert endpoint.label_of(known) == "known"
        leader.kill()
        follower.kill()
        assert refusal(endpoint.label_of, known + 1).code in UNAVAILABLE
        assert refusal(endpoint.get, "/subjects/events/versions/latest").code in UNAVAILABLE
        assert refusal(endpoint.register, "events", "new").code in UNAVAILABLE
        assert endpoint.label_of(known) == "known"
        follower.start()
        assert when_available(endpoint.register, "events", "new") == known + 1
