"""A mirror of `_schemas` serves the source's schemas, and assigns no id until it is promoted."""

import orders
from api import NOT_PERMITTED, SCHEMA_NOT_FOUND, SKIPPED_IDS, UNAVAILABLE, refusal, when_available
from exchange import Exchange
from runner.programs import eventually
from serializers import ClientFailed, all_clients
from sites import AUTHORIZER, SCHEMAS, Testbed


def test_clients_move_with_their_ids():
    with Testbed() as bed:
        clients = all_clients(bed)
        source = bed.site(1)
        target = bed.site()
        exchange = Exchange(clients).create_topics(source)
        exchange.write(source)
        follow(target, source, "--topics", "shop_.*")
        last = copy_a_schema(source, target, "last")
        names = {topic.name for topic in exchange.written}
        eventually("the topics exist", lambda: names <= target.metadata().topics.keys())
        exchange.read(target)
        exchange.register_again(target)
        check_read_only(target)
        for client in clients:
            topic = orders.topic("new", "AVRO")
            assert refusal(client.encode, target.endpoint(), topic, orders.order(1), kind=ClientFailed).status == 422

        promote(target, "--idle-for", "1s")
        assert first_own_id(target) == last + 1
        exchange.write(target)
        target.wait_for_replicas()
        return f"{exchange.read(target)} values decoded"


def test_a_standby_leaves_the_first_schema_to_its_primary():
    with Testbed() as bed:
        source = bed.site(1)
        target = bed.site(1)
        source.klamm("topic", "create", "events")
        follow(target, source, "--topics", "events")
        eventually("the topic is mirrored", lambda: "events" in target.metadata().topics)
        assert refusal(target.endpoint().register, "events", "too early").code == NOT_PERMITTED
        assert copy_a_schema(source, target, "first") == 1
        # A consumer of the standby can meet an id before the mirror has copied its schema.
        for label in map(str, range(10)):
            assert target.endpoint().label_of(source.endpoint().register("events", label)) == label


def test_an_id_is_unknown_only_if_the_source_lacks_it_too():
    with Testbed() as bed:
        source = bed.site(1)
        target = bed.site(1)
        source.endpoint().register("events", "first")
        follow(target, source)
        copied = copy_a_schema(source, target, "copied")
        assert refusal(when_available, target.endpoint().label_of, copied + 1).code == SCHEMA_NOT_FOUND

        target.klamm("mirror", "pause", "old")
        # A fetch that began before the pause may still bring a schema.
        target.stop()
        late = source.endpoint().register("events", "late")
        target.brokers[0].start()
        target.wait_for_registry()
        guid = source.endpoint().get(f"/schemas/ids/{late}")["guid"]
        for path in [f"/schemas/ids/{late}", f"/schemas/guids/{guid}"]:
            error = refusal(target.endpoint().get, path)
            assert error.code in UNAVAILABLE and "paused" in error.message, error
        assert target.endpoint().label_of(copied) == "copied"
        target.klamm("mirror", "resume", "old")
        assert when_available(target.endpoint().label_of, late) == "late"


def test_a_fenced_source_assigns_no_id_with_the_size_fence():
    check_fence("size")


def test_a_fenced_source_assigns_no_id_with_the_acl_fence():
    check_fence("acl", {"authorizer.class.name": AUTHORIZER, "allow.everyone.if.no.acl.found": "true"})


def check_fence(fence, source_settings=None):
    with Testbed() as bed:
        source = bed.site(1, source_settings)
        target = bed.site(1)
        if fence == "acl":
            source.klamm("acl", "add", "--user", "ANONYMOUS", "--topic", "*", "--allow", "all")
        source.endpoint().register("events", "first")
        follow(target, source, "--no-acls")
        last = copy_a_schema(source, target, "last")
        promote(target, "--idle-for", "1s", "--fence", fence)
        assert first_own_id(target) == last + 1
        # The source would give the same id to another schema.
        error = refusal(source.endpoint().register, "events", "too late")
        assert error.code == NOT_PERMITTED, error
        assert source.endpoint().register("events", "last") == last


def test_ids_continue_through_a_switch_and_its_return():
    with Testbed() as bed:
        west = bed.site(1)
        east = bed.site(1)
        last = west.endpoint().register("events", "first")
        follow(east, west, "--forward")
        when_available(east.endpoint().label_of, last, despite=(SCHEMA_NOT_FOUND,))
        follow(west, east, "--forward", "--skip-existing")
        for new, old in [(east, west), (west, east)]:
            promote(new, "--idle-for", "1s", "--fence", "switch")
            check_read_only(old)
            last += 1
            assert first_own_id(new, f"schema {last}") == last
            assert copy_a_schema(new, old, f"schema {last}") == last


def test_a_forced_promotion_skips_ids():
    with Testbed() as bed:
        source = bed.site(1)
        target = bed.site()
        source.endpoint().register("events", "first")
        # Even a mirror that forwards records must not decide about ids.
        follow(target, source, "--forward")
        kept = copy_a_schema(source, target, "kept")
        check_read_only(target)
        target.stop()
        lost = source.endpoint().register("events", "lost")
        source.kill()
        for broker in target.brokers:
            broker.start()
        target.wait_for_registry()

        promote(target, "--force", "--yes")
        new = first_own_id(target)
        # An earlier drill may have used the ids after an ordinary skip.
        assert new > lost + 100 * SKIPPED_IDS, new
        for endpoint in target.endpoints():
            assert [endpoint.label_of(kept), endpoint.label_of(new)] == ["kept", "own"]
            assert refusal(endpoint.label_of, lost).code == SCHEMA_NOT_FOUND


def test_a_forced_promotion_skips_ids_if_the_mirror_has_not_found_any_schema():
    with Testbed() as bed:
        source = bed.site(1)
        target = bed.site(1)
        source.klamm("topic", "create", "events")
        follow(target, source, "--topics", "events")
        eventually("the topic is mirrored", lambda: "events" in target.metadata().topics)
        source.kill()
        promote(target, "--force", "--yes")
        first = first_own_id(target)
        assert first > SKIPPED_IDS, first
        assert first_own_id(target, "next") == first + 1


def follow(target, source, *options):
    target.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", SCHEMAS, *options)


def promote(site, *options):
    eventually("the topics are promoted", lambda: site.try_klamm("mirror", "promote", "old", *options).returncode == 0)


def copy_a_schema(source, target, label):
    schema_id = source.endpoint().register("events", label)
    for endpoint in target.endpoints():
        assert when_available(endpoint.label_of, schema_id, despite=(SCHEMA_NOT_FOUND,)) == label
    return schema_id


def check_read_only(site):
    for endpoint in site.endpoints():
        assert "mirror" in endpoint.get("/v1/metadata/status")["read_only"]
        for error in [
            refusal(endpoint.register, "events", "too early"),
            refusal(endpoint.request, "DELETE", "/subjects/events"),
            refusal(endpoint.request, "PUT", "/config", {"compatibility": "NONE"}),
        ]:
            assert error.code == NOT_PERMITTED and "mirror" in error.message, error


def first_own_id(site, label="own"):
    # This broker may learn of the promotion after the one that has answered the command.
    return when_available(site.endpoint().register, "events", label, despite=(NOT_PERMITTED,))
