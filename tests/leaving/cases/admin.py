"""The old versions that carry no records."""

import time

import wire
from formats import old_batch
from pair import PASSWORD
from raw import LATEST, TIMEOUT_MS, RawClient, new_topic, on, only

from cases.records import HOUR, TWO, produce
from runner.programs import eventually

ANY, TOPIC, GROUP, CLUSTER = range(1, 5)
BROKER = 4
READ, WRITE = 3, 4
DENY, ALLOW = 2, 3
LITERAL, PREFIXED = 3, 4

# AddRaftVoter and RemoveRaftVoter change the quorum of KRaft, which Klamm does not have.
FOR_KRAFT = {(80, 0), (81, 0)}
IN_ZOOKEEPER = {(wire.OFFSET_COMMIT.key, 0), (wire.OFFSET_FETCH.key, 0)}


def listed_versions(pair):
    def versions(client):
        apis = client.ask(client.ports[0], wire.API_VERSIONS, 0)["apis"]
        return {(api["key"], version) for api in apis for version in range(api["min"], api["max"] + 1)}

    missing = versions(pair.kafka) - versions(pair.klamm)
    if missing != IN_ZOOKEEPER | FOR_KRAFT:
        pair.mismatches.append(f"ApiVersions: Klamm lacks these keys and versions: {sorted(missing)}")


def commits(pair):
    topic = pair.topic("committed", 2)
    group = pair.name("group")

    def coordinator(client):
        return client.coordinator(group)

    def committed(name):
        return {"group": name, "topics": [{"name": topic, "partitions": [0, 1]}]}

    def commit(case, generation=-1, member="", name=topic, index=0, at=-1, metadata="a note"):
        topics = on(name, index, offset=pair.compared, time=at, metadata=metadata)
        pair.ask(
            case, coordinator, wire.OFFSET_COMMIT, 1, group=group, generation=generation, member=member, topics=topics
        )
        pair.ask(f"after {case}", coordinator, wire.OFFSET_FETCH, 1, **committed(group))

    for client in pair.clients:
        fields = {"group": group, "topics": [{"name": topic, "partitions": [0]}]}
        client.insist(lambda client=client: coordinator(client), wire.OFFSET_FETCH, 1, **fields)
    commit("a generation of an unknown group", generation=3, member="nobody")
    commit("no member")
    commit("a time", at=int(time.time() * 1000))
    commit("no metadata", index=1, metadata=None)
    commit("too much metadata", metadata="x" * 5000)
    commit("an unknown topic", name="unknown")
    commit("an unknown partition", index=9)
    commit("an unknown member", generation=3, member="nobody")

    def commit_as_member(client):
        port = coordinator(client)
        protocols = [{"name": "range", "metadata": b""}]
        joined = client.ask(
            port, wire.JOIN_GROUP, 0, group=group, session=60_000, member="", kind="old", protocols=protocols
        )
        own = {"group": group, "generation": joined["generation"], "member": joined["member"]}
        topics = on(topic, offset=7, time=-1, metadata="")
        found = [client.ask(port, wire.OFFSET_COMMIT, 1, topics=topics, **own)]
        found.append(client.ask(port, wire.SYNC_GROUP, 0, assignments=[], **own))
        for wrong in [{"generation": 99}, {"member": "nobody"}, {"generation": -1, "member": ""}, {}]:
            found.append(client.ask(port, wire.OFFSET_COMMIT, 1, topics=topics, **own | wrong))
            found.append(client.ask(port, wire.OFFSET_FETCH, 1, **committed(group)))
        return found

    pair.compare("OffsetCommit 1 of a member", commit_as_member)


def creating_and_deleting(pair):
    def create(case, version, *topics, only_validates=False):
        fields = {"topics": list(topics), "timeout": TIMEOUT_MS, "only_validates": only_validates}
        pair.ask(case, RawClient.controller, wire.CREATE_TOPICS, version, **fields)

    def delete(case, *topics):
        pair.ask(case, RawClient.controller, wire.DELETE_TOPICS, 0, topics=list(topics), timeout=TIMEOUT_MS)

    for version in [0, 1]:
        name = pair.name("created")
        create("a new topic", version, new_topic(name, 2, pair.size, {"retention.ms": "1000000"}))
        for client in pair.clients:
            client.wait_for(name)
        pair.compare(
            "its replicas", lambda client, name=name: [len(p["replicas"]) for p in client.partitions(name).values()]
        )
        describe(pair, "its settings", TOPIC, name)
        create("an existing topic", version, new_topic(name, 1, 1))
        create("the broker's defaults", version, new_topic(pair.name("defaults"), -1, -1))
        create("a valid and an invalid topic", version, new_topic(pair.name("valid"), 1, 1), new_topic("a b", 1, 1))
        create("a topic twice", version, new_topic("twice", 1, 1), new_topic("twice", 1, 1))
        create("no partitions", version, new_topic("refused", 0, 1))
        create("too many replicas", version, new_topic("refused", 1, 9))
        create("an unknown setting", version, new_topic("refused", 1, 1, {"colour": "red"}))
        create("a wrong value", version, new_topic("refused", 1, 1, {"retention.ms": "soon"}))
        create("an unknown broker", version, new_topic("refused", -1, -1, assignments=[{"index": 0, "brokers": [99]}]))
        delete("an existing and an unknown topic", name, "unknown")
        delete("a deleted topic", name)
    delete("a topic twice", *[pair.topic("twice")] * 2)
    delete("no topics")
    create("only a check", 1, new_topic("checked", 1, 1), only_validates=True)
    delete("a topic that was only checked", "checked")


def describe(pair, case, kind, name, settings=None):
    resources = [{"kind": kind, "name": name, "settings": settings}]
    return pair.ask(case, RawClient.controller, wire.DESCRIBE_CONFIGS, 0, resources=resources)


def settings(pair):
    own = {"cleanup.policy": "compact", "retention.ms": "604800000", "message.format.version": "3.0-IV1"}
    topic = pair.topic("described", settings=own)
    (described,) = describe(pair, "all settings", TOPIC, topic)["resources"]
    assert {found["name"]: found["value"] for found in described["settings"] if not found["is_default"]} == own
    describe(pair, "some settings", TOPIC, topic, ["cleanup.policy", "segment.ms", "colour"])
    describe(pair, "an unknown topic", TOPIC, "unknown")
    describe(pair, "an invalid name", TOPIC, "a b")
    describe(pair, "a broker that is no number", BROKER, "first")

    def of_broker(client):
        broker = client.metadata()["controller"]
        names = ["auto.create.topics.enable", "delegation.token.secret.key", "log.roll.ms", "log.retention.bytes"]
        resources = [{"kind": BROKER, "name": str(broker), "settings": names}]
        (found,) = client.ask(client.port_of(broker), wire.DESCRIBE_CONFIGS, 0, resources=resources)["resources"]
        return {setting["name"]: [setting["value"], setting["is_sensitive"]] for setting in found["settings"]}

    pair.compare("DescribeConfigs 0, a broker", of_broker)


def acls(pair):
    def acl(kind=TOPIC, name="orders", principal="User:billing", operation=READ, permission=ALLOW, pattern=LITERAL):
        rule = {"principal": principal, "host": "*", "operation": operation, "permission": permission}
        return {"kind": kind, "name": name, "pattern": pattern, **rule}

    def matching(**fields):
        return acl(ANY, None, None, ANY, ANY, ANY) | {"host": None} | fields

    def ask(case, api, version=0, **fields):
        pair.ask(case, RawClient.controller, api, version, **fields)

    def wait_for(count):
        def counts(client):
            listed = [client.ask(port, wire.DESCRIBE_ACLS, 1, **matching())["resources"] for port in client.ports]
            return {sum(len(resource["acls"]) for resource in resources) for resources in listed}

        eventually(f"all brokers have {count} ACLs", lambda: all(counts(client) == {count} for client in pair.clients))

    valid = [acl(), acl(operation=WRITE, permission=DENY), acl(name="*"), acl(GROUP), acl(CLUSTER, "kafka-cluster")]
    ask("valid ACLs", wire.CREATE_ACLS, acls=valid)
    ask("a prefix", wire.CREATE_ACLS, 1, acls=[acl(name="ord", pattern=PREFIXED)])
    ask("invalid ACLs", wire.CREATE_ACLS, acls=[acl(CLUSTER, "other"), acl(name=""), acl()])
    wait_for(6)
    filters = [matching(), matching(kind=TOPIC, name="orders"), matching(name="ord"), matching(name="*")]
    for number, wanted in enumerate([*filters, matching(permission=DENY), matching(principal="User:nobody")]):
        ask(f"filter {number}", wire.DESCRIBE_ACLS, **wanted)
    ask("two filters", wire.DELETE_ACLS, filters=[matching(kind=TOPIC, name="orders"), matching(name="ord")])
    wait_for(4)
    ask("all, which leaves the prefix", wire.DELETE_ACLS, filters=[matching()])
    wait_for(1)


def log_directories(pair):
    topic = pair.topic("stored")
    produce(pair, "two records", 2, topic, old_batch(1, "none", TWO))
    wanted = [{"name": topic, "partitions": [0, 9]}, {"name": "unknown", "partitions": [0]}]

    def describe_and_move(client):
        port = client.leader(topic)
        (directory,) = client.ask(port, wire.DESCRIBE_LOG_DIRS, 0, topics=wanted)["directories"]
        (everything,) = client.ask(port, wire.DESCRIBE_LOG_DIRS, 0, topics=None)["directories"]
        assert directory["topics"][0] in everything["topics"]
        only(directory)["size"] = only(directory)["size"] > 0
        moves = [
            client.ask(port, wire.ALTER_REPLICA_LOG_DIRS, 0, directories=[{"path": path, "topics": topics}])
            for path, topics in [(directory.pop("path"), wanted), ("/nowhere", [{"name": topic, "partitions": [0]}])]
        ]
        return [directory, *moves]

    pair.compare("DescribeLogDirs 0 and AlterReplicaLogDirs 0", describe_and_move)


def leader_epochs(pair):
    topic = pair.topic("epochs")
    produce(pair, "two records", 2, topic, old_batch(1, "none", TWO))

    def ends(client):
        # The first epoch of a partition is not the same on both sides.
        current = client.partitions(topic)[0]["epoch"]
        found = []
        for version in [0, 1]:
            for name, index, epoch in [
                (topic, 0, current),
                (topic, 0, 99),
                (topic, 0, -1),
                (topic, 9, 0),
                ("unknown", 0, 0),
            ]:
                topics = on(name, index, epoch=epoch)
                result = only(client.ask(client.leader(topic), wire.OFFSET_FOR_LEADER_EPOCH, version, topics=topics))
                found.append(result | {"epoch": "current"} if result.get("epoch") == current else result)
        return found

    pair.compare("OffsetForLeaderEpoch 0 and 1", ends)


def markers(pair):
    """An operator aborts a hanging transaction, as `kafka-transactions.sh abort` does."""
    topic = pair.topic("hanging")

    def abort(client):
        producer = client.begin(topic, "none", TWO).producer
        topics = [{"name": topic, "partitions": [0]}, {"name": "unknown", "partitions": [0]}]
        marker = {"producer": producer.id, "epoch": producer.epoch, "commits": False, "coordinator_epoch": 0}
        response = client.ask(client.leader(topic), wire.WRITE_TXN_MARKERS, 0, markers=[marker | {"topics": topics}])
        (result,) = response["markers"]
        assert result.pop("producer") == producer.id
        return [result, client.offset_at(topic, 0, LATEST)]

    pair.compare("WriteTxnMarkers 0", abort)


def tokens(pair):
    def life_of_a_token(client):
        connection = client.connect(pair.sasl_ports[client])
        connection.ask(wire.SASL_HANDSHAKE, 1, mechanism="PLAIN")
        assert connection.ask(wire.SASL_AUTHENTICATE, 0, login=f"\0billing\0{PASSWORD}".encode())["error"] == 0
        token = connection.ask(wire.CREATE_TOKEN, 0, renewers=[{"kind": "User", "name": "clerk"}], lifetime=5 * HOUR)
        assert token["error"] == 0, token

        def listed():
            return connection.ask(wire.DESCRIBE_TOKENS, 0, owners=None)["tokens"]

        def relative(result):
            times = {
                name: round((result[name] - token["issued"]) / HOUR)
                for name in ["issued", "expires", "ends"]
                if result.get(name, 0) > 0
            }
            return result | times | {name: result[name] == token[name] for name in ["id", "hmac"] if name in result}

        found = [token, *eventually("the token is listed", listed)]
        found.append(connection.ask(wire.RENEW_TOKEN, 0, hmac=token["hmac"], period=2 * HOUR))
        found.append(connection.ask(wire.RENEW_TOKEN, 0, hmac=b"unknown", period=HOUR))
        found.append(connection.ask(wire.EXPIRE_TOKEN, 0, hmac=b"unknown", period=-1))
        found.append(connection.ask(wire.EXPIRE_TOKEN, 0, hmac=token["hmac"], period=-1))
        eventually("the token is gone", lambda: not listed())
        return [relative(result) for result in found]

    pair.compare("the token requests in version 0", life_of_a_token)
    for api, fields in [
        (wire.CREATE_TOKEN, {"renewers": [], "lifetime": -1}),
        (wire.RENEW_TOKEN, {"hmac": b"unknown", "period": -1}),
        (wire.EXPIRE_TOKEN, {"hmac": b"unknown", "period": -1}),
        (wire.DESCRIBE_TOKENS, {"owners": None}),
    ]:
        pair.ask("without a login", RawClient.controller, api, 0, **fields)


CASES = [
    listed_versions,
    commits,
    creating_and_deleting,
    settings,
    acls,
    log_directories,
    leader_epochs,
    markers,
    tokens,
]
