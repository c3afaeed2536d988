"""`klamm migrate check` for a source that is set up like Amazon MSK, and for IAM policies."""

import json
import uuid

from confluent_kafka.admin import AclBinding
from kafkas import JAVA
from testbed import Testbed

from harness import install
from runner.programs import attempt, binary, eventually, run

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
OPEN = "allow.everyone.if.no.acl.found"
ACCOUNT = "arn:aws:kafka:eu-west-1:123456789012"
PROD = "prod/abcd1234-0123-abcd-5678-1234abcd5678-1"


def check(*words):
    return attempt(binary(), "migrate", "check", *words)


def findings(*words):
    """Returns each finding as its verdict and its text."""
    done = check("--output", "json", *words)
    assert done.returncode in [0, 1, 4], done.stderr
    return [f"{found['verdict']} {found['finding']}" for found in map(json.loads, done.stdout.splitlines())]


def has(found, *parts):
    return any(all(part in line for part in parts) for line in found)


def allow(kafka, user, operation, kind, name):
    (created,) = kafka.admin.create_acls([AclBinding(kind, name, "literal", user, "*", operation, "allow")]).values()
    created.result()


def statement(effect, actions, path, **more):
    names = [f"kafka-cluster:{action}" for action in actions.split()]
    return {"Effect": effect, "Action": names, "Resource": f"{ACCOUNT}:{path}"} | more


def test_the_open_default_is_inferred():
    for version, authorizer in [
        ("4.4", AUTHORIZER),
        ("2.8", {"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"}),
    ]:
        with Testbed() as bed:
            kafka = bed.kafka(version, settings=authorizer | {OPEN: "true", "auto.create.topics.enable": "true"})
            kafka.create("orders")
            found = findings("--from", kafka.addresses)
            assert has(found, "differs", f"{OPEN}=true (inferred", "topic orders"), found
            assert set(kafka.admin.list_topics(timeout=60).topics) == {"orders"}


def test_a_closed_source_is_not_called_open():
    with Testbed() as bed:
        module = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_mirror="secret";'
        settings = AUTHORIZER | {
            OPEN: "false",
            "super.users": "User:ANONYMOUS",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.login.plain.sasl.jaas.config": module,
        }
        kafka = bed.kafka("3.9", listeners={"LOGIN": "SASL_PLAINTEXT"}, settings=settings)
        kafka.create("empty")
        found = findings("--from", kafka.addresses)
        assert has(found, "unknown", OPEN, "may be a super user"), found

        allow(kafka, "User:mirror", "describe", "topic", "empty")
        allow(kafka, "User:mirror", "all", "broker", "kafka-cluster")
        login = bed.file(
            "login",
            f"bootstrap.servers=127.0.0.1:{kafka.cluster.ports['LOGIN']}\nsecurity.protocol=SASL_PLAINTEXT\n"
            "sasl.mechanism=PLAIN\nsasl.username=mirror\nsasl.password=secret\n",
        )
        eventually("the source is known to be closed", lambda: has(findings("--from-config", login), "are closed"))
        found = findings("--from-config", login)
        assert has(found, "blocks", "may not read records: empty") and not has(found, OPEN), found


def test_registries_connect_and_quotas_are_named():
    with Testbed() as bed:
        kafka = bed.kafka()
        records = {
            "avro": (None, b"\0\0\0\0\x07\x0ahello"),
            "glue": (None, b"\x03\0" + uuid.uuid4().bytes + b"\x0ahello"),
            "times": (None, (1_700_000_000_000).to_bytes(8, "big")),
            "catalog": (b'{"keytype":"NOOP","magic":0}', None),
        }
        for topic in [*records, "_schemas", "__amazon_msk_connect_offsets_s3_1"]:
            kafka.create(topic)
        producer = kafka.producer(compression_type="zstd")
        for topic, (key, value) in records.items():
            for _ in range(50):
                producer.produce(topic, value, key)
        assert producer.flush(120) == 0
        tool = [*JAVA, "-cp", install.kafka_jars("tools"), "org.apache.kafka.tools.ConfigCommand"]
        quota = ["--entity-type", "clients", "--entity-default", "--add-config", "consumer_byte_rate=1000000"]
        run(*tool, "--bootstrap-server", kafka.addresses, "--alter", *quota)
        start_connect_worker(bed, kafka)

        words = ["--from", kafka.addresses, "--exclude", "_schemas"]
        eventually("the worker has written", lambda: has(findings(*words), "Connect's internal ones: etl-config"))
        found = findings(*words)
        for ending in [
            "Confluent's wire format: avro",
            "Glue Schema Registry: glue",
            "registry's storage: catalog",
            "not selected: _schemas",
            "Connect workers: etl",
            "MSK Connect: __amazon_msk_connect_offsets_s3_1",
            "1000000 for the default client id",
        ]:
            assert any(line.endswith(ending) for line in found), (ending, found)


def start_connect_worker(bed, kafka):
    """Starts a worker whose group and topics do not reveal it by their names."""
    converter = "org.apache.kafka.connect.storage.StringConverter"
    lines = [f"bootstrap.servers={kafka.addresses}", "group.id=etl", "listeners=http://127.0.0.1:0"]
    lines += [f"key.converter={converter}", f"value.converter={converter}", "plugin.discovery=service_load"]
    lines += ["offset.storage.partitions=1", "status.storage.partitions=1"]
    for role in ["config", "offset", "status"]:
        lines += [f"{role}.storage.topic=etl-{role}", f"{role}.storage.replication.factor=1"]
    worker = [*JAVA, "-cp", install.kafka_jars("connect"), "org.apache.kafka.connect.cli.ConnectDistributed"]
    bed.program("connect", *worker, bed.file("worker.properties", "\n".join(lines)))


def test_the_printed_commands_give_the_rights_of_the_policies():
    with Testbed() as bed:
        klamm = bed.klamm(1, AUTHORIZER | {"super.users": "User:ANONYMOUS"})
        user = "CN=billing,O=Acme"
        odd_group = '-it\'s $(echo a) `echo b`; \\ "é"'
        grants = [
            statement("Allow", "*", f"cluster/{PROD}"),
            statement("Allow", "DescribeTopic ReadData", "topic/prod/*/orders*"),
            statement("Allow", "*", "topic/prod/*/invoices"),
            statement("Allow", "*", f"group/{PROD}/{odd_group}"),
            statement("Allow", "*", "transactional-id/prod/*"),
            statement("Allow", "*", "topic/test/*"),
            statement("Allow", "*", "topic/prod/*/audit", Condition={"Bool": {"aws:MultiFactorAuthPresent": True}}),
        ]
        denial = statement("Deny", "ReadData", "topic/prod/*/orders-*-secret")
        words = []
        for encoding, content in [
            ("utf-16", {"PolicyVersion": {"Document": {"Statement": grants}}}),
            ("utf-8-sig", {"RoleName": "other", "PolicyDocument": {"Statement": denial}}),
        ]:
            path = bed.path("env=prod.json")
            path.write_text(json.dumps(content, indent=4, ensure_ascii=False), encoding, newline="\r\n")
            words += ["--iam-policy", f"{user}={path}"]
        assert "several clusters (prod, test)" in check(*words).stderr

        words += ["--iam-cluster", f"{ACCOUNT}:cluster/{PROD}"]
        printed = run(binary(), "migrate", "check", *words)
        for gap in ["MultiFactorAuthPresent", "topic/test/*", "orders-*-secret", "AlterCluster"]:
            assert gap in printed, printed
        commands = [line for line in printed.splitlines() if line.startswith("klamm acl add")]
        assert json.loads(check(*words, "--output", "json").stdout.splitlines()[-1])["commands"] == commands
        script = "\n".join(['klamm() { "$PROGRAM" "$@"; }', *commands])
        run("sh", "-ec", script, PROGRAM=binary(), KLAMM_BOOTSTRAP=klamm.addresses)

        def decision(operation, resource):
            done = klamm.cluster.try_klamm("acl", "check", "--user", user, "--operation", operation, resource)
            return done.stdout.split(":")[0]

        eventually("the last ACL applies", lambda: decision("write", "--transactional-id=any") == "allowed")
        for expected, operation, resource in [
            ("allowed", "read", "--topic=orders.eu"),
            ("allowed", "alter-configs", "--topic=invoices"),
            ("allowed", "read", f"--group={odd_group}"),
            ("allowed", "idempotent-write", "--cluster"),
            ("denied", "write", "--topic=orders"),
            ("denied", "read", "--topic=orders-eu-secret"),
            ("denied", "read", "--topic=invoices2"),
            ("denied", "describe", "--topic=audit"),
            ("denied", "read", "--group=other"),
            ("denied", "alter", "--cluster"),
            ("denied", "cluster-action", "--cluster"),
        ]:
            assert decision(operation, resource) == expected, (operation, resource, printed)

        klamm.cluster.kill()
        unreachable = check(*words, "--from", klamm.addresses)
        assert (unreachable.returncode, unreachable.stdout) == (3, printed), unreachable.stderr


def test_one_faulty_policy_prevents_all_commands():
    with Testbed() as bed:
        valid = bed.file("valid.json", json.dumps({"Statement": statement("Allow", "*", "*")}))
        for argument, code, message in [
            (bed.file("policy.yaml", "Statement:\n- Effect: Deny\n"), 2, "policy.yaml: not a policy in JSON"),
            (bed.file("deep.json", "[" * 100_000), 2, "deep.json: not a policy in JSON"),
            (bed.file("large.json", " " * 300_000), 2, "larger than"),
            (f"app={bed.directory}/missing.json", 1, "missing.json: No such file"),
            (f"*={valid}", 2, "name one user"),
            ("app=", 2, "needs a file"),
        ]:
            done = check("--iam-policy", valid, "--iam-policy", argument)
            assert (done.returncode, done.stdout) == (code, "") and message in done.stderr, done
        assert "--from" in check().stderr
