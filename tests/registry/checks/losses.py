"""After a part of `_schemas` is lost, records may still have its ids. No other schema gets them."""

import re
import shutil

from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from api import SCHEMA_NOT_FOUND, SKIPPED_IDS, refusal, when_available
from exchange import Exchange
from harness.store import Directory
from runner.programs import eventually
from serializers import all_clients
from sites import SCHEMAS, Testbed


def test_clients_read_each_other_after_a_recovery():
    with Testbed() as bed:
        clients = all_clients(bed)
        settings = Directory(bed.directory).settings() | {"klamm.archive.interval.ms": 1000}
        old = bed.site(3, settings)
        before = Exchange(clients).create_topics(old, "-c", "remote.storage.enable=true")
        before.write(old)
        for topic, values in before.written.items():
            old.wait_until_archived(topic.name, len(values))
        wait_until_schemas_are_archived(old)
        old.kill()

        new = recover(bed, settings)
        before.write(new)
        after = Exchange(clients, "later").create_topics(new)
        after.write(new)
        assert min(after.ids.values()) > max(before.ids.values()) + SKIPPED_IDS, after.ids.values()
        return f"{before.read(new) + after.read(new)} values decoded"


def test_each_recovery_skips_the_ids_that_the_archive_lacks():
    with Testbed() as bed:
        store = Directory(bed.directory)
        backup = bed.directory / "backup"
        # Schemas do not wait for this interval.
        settings = store.settings() | {"klamm.archive.interval.ms": 3_600_000}
        site = bed.site(3, settings)
        kept = site.endpoint().register("events", "kept")
        for number in range(2):
            wait_until_schemas_are_archived(site)
            for broker in site.brokers:
                broker.process.halt()
            shutil.copytree(store.directory, backup)
            for broker in site.brokers:
                broker.process.go_on()
            lost = when_available(site.endpoint().register, "events", "lost")
            site.kill()
            shutil.rmtree(store.directory)
            backup.rename(store.directory)
            site = recover(bed, settings)
            check_skipped(site, kept, lost, f"new {number}")


def test_recovered_schemas_are_served_while_the_archive_is_unreadable():
    with Testbed() as bed:
        store = Directory(bed.directory)
        old = bed.site(3, store.settings())
        kept = old.endpoint().register("events", "kept")
        wait_until_schemas_are_archived(old)
        old.kill()
        site = recover(bed, store.settings())
        when_available(site.endpoint().register, "events", "new")
        site.wait_for_replicas()
        site.stop()

        shutil.rmtree(store.directory)
        store.directory.touch()
        for broker in site.brokers:
            broker.start()
        for endpoint in site.endpoints():
            assert when_available(endpoint.label_of, kept) == "kept"
            assert when_available(endpoint.register, "events", "kept") == kept


def test_the_default_local_retention_does_not_apply_to_schemas():
    with Testbed() as bed:
        site = bed.site(1, {"log.local.retention.ms": 1000, "log.local.retention.bytes": 1000})
        site.endpoint().register("events", "kept")
        admin = AdminClient(site.properties())
        [described] = admin.describe_configs([ConfigResource("topic", SCHEMAS)]).values()
        for unit in ["ms", "bytes"]:
            assert [described.result()[f"{prefix}retention.{unit}"].value for prefix in ["", "local."]] == ["-1", "-2"]


def wait_until_schemas_are_archived(site):
    def is_archived():
        return any(status["log"] and status["log"]["end"] == status["log_end"] for status in site.status(SCHEMAS))

    eventually(f"{SCHEMAS} is archived", is_archived)


def recover(bed, settings):
    site = bed.start(3, settings)
    # With an interval of an hour, the lost cluster would look alive for two.
    eventually("the cluster is recovered", lambda: site.try_klamm("recover", "--force").returncode == 0)
    return site.wait_until_formed()


def test_an_unclean_election_skips_ids():
    with Testbed() as bed:
        # The metadata keeps its majority. Two brokers have no replica, but remember the lost schema.
        site = bed.site(5, {"klamm.metadata.voters": 5})
        kept = site.endpoint().register("events", "kept")
        lost = lose_a_schema(site)
        election = ["topic", "elect-leaders", SCHEMAS, "--partition", 0, "--unclean", "--accept-loss"]
        eventually("the survivor is elected", lambda: "elected" in site.try_klamm(*election).stdout)
        for broker in site.brokers:
            if not broker.process.is_running():
                broker.start()
        new = check_skipped(site, kept, lost, "new")

        # The next leader does not skip again.
        for broker in site.wait_for_replicas():
            eventually("the replica knows that all three vote", lambda broker=broker: knows_three_voters(broker))
        site.leader(SCHEMAS).kill()
        assert when_available(site.endpoints()[0].register, "events", "next") == new + 1


def test_a_forced_election_skips_ids():
    with Testbed() as bed:
        site = bed.site()
        kept = site.endpoint().register("events", "kept")
        lost = lose_a_schema(site)
        election = ["cluster", "force-election", "--accept-loss"]
        eventually("the survivor is elected", lambda: site.try_klamm(*election).returncode == 0)
        check_skipped(site, kept, lost, "new")


def test_deleting_the_start_of_the_log_skips_ids_once():
    with Testbed() as bed:
        site = bed.site(1)
        lost = site.endpoint().register("events", "lost")
        site.klamm("config", "set", "topic", SCHEMAS, "cleanup.policy=delete")
        admin = AdminClient(site.properties())
        for deletion in admin.delete_records([TopicPartition(SCHEMAS, 0, OFFSET_END)]).values():
            deletion.result()
        site.klamm("config", "set", "topic", SCHEMAS, "cleanup.policy=compact")
        for number in range(2):
            site.stop()
            site.brokers[0].start()
            assert when_available(site.endpoint().register, "events", str(number)) == lost + SKIPPED_IDS + number


def knows_three_voters(broker):
    """A follower learns this a moment after the leader. Until then, it cannot be elected without the earlier voters."""
    pattern = rf'partition={SCHEMAS}-0 brokers="\d,\d,\d after unclean elections'
    return re.search(pattern, broker.process.log.read_text())


def lose_a_schema(site):
    """Registers a schema, and leaves only a replica that lacks it. Returns its id."""
    replicas = site.wait_for_replicas()
    # Only the leader is sure to have all earlier schemas.
    survivor = site.leader(SCHEMAS)
    survivor.process.stop()
    lost = when_available(site.endpoints()[0].register, "events", "lost")
    for endpoint in site.endpoints():
        assert when_available(endpoint.label_of, lost) == "lost"
    for broker in replicas:
        broker.kill()
    survivor.start()
    return lost


def check_skipped(site, kept, lost, label):
    """Registers a new schema, checks all running brokers, and returns the new id."""
    new = when_available(site.endpoints()[0].register, "events", label)
    assert new >= lost + SKIPPED_IDS, f"the id {new} follows the lost id {lost}"
    for endpoint in site.endpoints():
        assert when_available(endpoint.label_of, new) == label
        assert endpoint.label_of(kept) == "kept"
        assert when_available(endpoint.get, "/subjects/events/versions/latest")["id"] == new
        assert refusal(when_available, endpoint.label_of, lost).code == SCHEMA_NOT_FOUND
    return new
