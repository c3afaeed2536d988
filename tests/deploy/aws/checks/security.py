"""Clusters with Secure=true: names, certificates, logins, and the ports at the load balancer."""

import json
import socket
import ssl

from fake.services.secrets import Secret
from fake.template import arn
from runner.programs import attempt, run
from secured import DOMAIN, SecuredWorld
from world import CLUSTER, FIRST_VERSION, World, broker_on

OWN_DOMAIN = "orders.example.com"


def test_a_client_continues_while_instances_and_certificates_are_replaced():
    with SecuredWorld() as world:
        assert f"bootstrap address: {DOMAIN}:9092" in world.create_stacks("Secure=true")
        a, b, c = world.launch_all()
        world.write_records(a)
        world.klamm(a, "topic", "create", "busy", "--partitions", 6)
        client = world.start_client("busy")
        assert not (a.root / "etc/klamm/initial-users").exists()

        name, broker = world.name(a), broker_on(a.volume())
        a.terminate()
        new = world.launch("a", HEARTBEAT_SECONDS=1)
        world.wait_for_state("InService", new)
        assert (world.name(new), broker_on(new.volume())) == (name, broker)
        assert world.cloud.addresses[name] == new.address != a.address
        assert "klamm.initial.users" not in new.settings()
        world.wait_for_progress(client)

        starts, before = [len(each.versions) for each in [new, b, c]], world.certificate(b, world.client_port)
        assert world.operate("renew").count("is valid until") == 3
        for machine in [new, b, c]:
            for port in [world.client_port, world.admin_port, world.console_port, world.ingest_port, world.mqtt_port]:
                world.wait_until(
                    "it has the new certificate", lambda m=machine, p=port: world.certificate(m, p) != before
                )
        assert [len(each.versions) for each in [new, b, c]] == starts, "a broker was restarted"

        # The script needs its login for the drain, and the clients still have the first ca.pem.
        added, name = world.scale_out("b"), world.name(b)
        world.scale_in(b)
        world.wait_for_state("Terminated", b)
        (zone,) = world.cloud.hosted_zones.values()
        assert set(zone.records) == {world.name(each) for each in [new, added, c]}, name
        world.end_client(client)
        world.check_cluster(new, added, c)


def test_every_port_needs_a_login_and_permissions():
    with SecuredWorld() as world:
        world.create_stacks("Secure=true")
        world.set_settings("super.users = User:admin;\\\r", "  User:root\r")
        a, b, c = world.launch_all()
        assert a.settings()["super.users"] == "User:admin;User:root;User:klamm-host"
        world.write_records(a)
        admin = json.loads(world.cloud.secret(f"klamm/{CLUSTER}/administrator").value)
        world.klamm(a, "user", "set", "sensor", stdin="sensor-password\n")
        world.klamm(a, "topic", "create", "telemetry")
        world.klamm(a, "acl", "add", "--user", "sensor", "--topic", "telemetry", "--producer")
        sensor, java = ["--user", "sensor:sensor-password"], ["--client-config", world.keys / "admin.properties"]

        listing = [world.tools / "klamm", "topic", "list", "-b", f"{DOMAIN}:{world.client_port}"]
        assert attempt(*listing, "--timeout", "3s").returncode != 0
        assert attempt(*listing, *java, "-X", "sasl.password=wrong").returncode != 0
        assert "records" in run(*listing, *java, "--timeout", "2m")
        for port, path, host in [
            (world.admin_port, "/cluster/brokers", world.name(a)),
            (world.console_port, "/v1/topics", None),
        ]:
            assert world.curl(port, path, host=host)[0] in {401, 403}, path
            assert world.curl(port, path, "--user", f"admin:{admin['password']}", host=host)[0] == 200, path
        path = "/v1/topics/{}/records"
        assert world.curl(world.ingest_port, path.format("telemetry"), "--data", "1")[0] == 401
        world.wait_until(
            "it may write",
            lambda: world.curl(world.ingest_port, path.format("telemetry"), "--data", "1", *sensor)[0] == 200,
        )
        assert world.curl(world.ingest_port, path.format("records"), "--data", "1", *sensor)[0] == 403
        assert world.curl(world.ingest_port, "/v1/aws-credentials", *sensor)[0] == 200
        assert _mqtt_accepts(world, b, "sensor-password") and not _mqtt_accepts(world, b, "wrong")

        # Each target group forwards to the port that the host script gives this listener.
        lines = (a.root / "etc/klamm/server.properties").read_text().splitlines()
        targets = world.cloud.resources("ElasticLoadBalancingV2::TargetGroup")
        for group, setting in [("console", "http"), ("ingest", "ingest"), ("mqtt", "mqtt")]:
            name = f"klamm-{CLUSTER}-listeners-{group}targets"
            assert f"klamm.{setting}.listeners=:{targets[name]['Port']}" in lines
            assert name in a.group.properties["TargetGroupARNs"]
        assert {each["HealthCheckProtocol"] for each in targets.values()} == {"HTTPS"}
        assert "scheme: https" in world.cloud.parameters[f"/klamm/{CLUSTER}/cloudwatch-scrape"]

        # The scripts do not depend on the administrator's password.
        world.klamm(a, "user", "set", "admin", stdin="another-password\n")
        world.script("roll", CLUSTER, FIRST_VERSION)
        assert "3 of 3 brokers" in world.operate("status")
        secrets = [admin["password"], world.cloud.secret(f"klamm/{CLUSTER}/host").value, "PRIVATE KEY"]
        for log in world.directory.rglob("*.log"):
            assert not any(each.encode() in log.read_bytes() for each in secrets), log
        for file in [
            *(c.root / "etc/klamm").iterdir(),
            world.keys / "admin.librdkafka",
            world.keys / "admin.properties",
        ]:
            assert file.stat().st_mode & 0o077 == 0, file


def test_tasks_use_the_operators_certificate_and_follow_its_secret():
    with SecuredWorld(OWN_DOMAIN) as world:
        secret = _store(world, _keystore(world).replace("\n", "\r\n"))
        world.create_stacks("Runtime=ecs", "Secure=true", f"Domain={OWN_DOMAIN}", "CertificateSecret=company/kafka")
        a, b, c = world.launch_all()
        world.write_records(a)
        service = world.cloud.service
        world.wait_until("the tasks are healthy", lambda: service.deployments[0]["rolloutState"] == "COMPLETED")
        first = world.certificate(a, world.client_port)
        assert (world.keys / "ca.pem").read_text() == (world.directory / "root.pem").read_text()

        a.restart_script(HEARTBEAT_SECONDS=1)
        secret.value = _keystore(world, names=["other.example.com"])
        world.wait_until("the host has refused it", lambda: "is not used" in a.log())
        assert "needs a certificate for both" in world.operate("renew", code=2)
        assert first in (a.root / "etc/klamm/keystore.pem").read_text()

        secret.value = _keystore(world)
        world.wait_until("it has the new certificate", lambda: world.certificate(a, world.client_port) in secret.value)
        world.check_cluster(a, b, c)
        world.operate("delete", "--yes", "--archive")
        assert not world.cloud.stacks and list(world.cloud.secrets.values()) == [secret]


def test_unusable_certificates_and_contradictions_are_refused():
    with SecuredWorld(OWN_DOMAIN) as world:
        world.build(FIRST_VERSION)
        own = ["Secure=true", f"Domain={OWN_DOMAIN}", "CertificateSecret=company/kafka"]
        assert "aws secretsmanager create-secret" in world.operate("create", FIRST_VERSION, *own, code=2)
        good, other = _keystore(world), _keystore(world)
        (key, certificate, issuer, root), other_key = _blocks(good), _blocks(other)[0]
        encrypted = run("openssl", "pkey", "-aes256", "-passout", "pass:secret", stdin=key)
        for text, message in [
            (json.dumps({"key": key}), "needs a private key"),
            (certificate + issuer + root, "needs a private key"),
            (encrypted + certificate + issuer + root, "without a password"),
            (other_key + certificate + issuer + root, "the certificate of its key"),
            (key + root + issuer + certificate, "before those of the issuers"),
            (key + certificate + issuer, "up to the root"),
            (_keystore(world, days=-1), "expired"),
            (_keystore(world, names=[f"*.{OWN_DOMAIN}"]), "for both"),
        ]:
            _store(world, text)
            assert message in world.operate("create", FIRST_VERSION, *own, code=2), message
        _store(world, good).key = arn("kms", "key/1")
        assert "cannot decrypt" in world.operate("create", FIRST_VERSION, *own, code=2)
        for parameters, message in [
            (["Secure=yes"], "one of: true, false"),
            (["Secure=true", "Secure=false"], "keep one"),
            (["secure=true"], " Secure "),
            (["ClientCidr=10.0.0.300/24"], "end at 255"),
            (["Email=oncall"], "write an address"),
            (["Secure=true", "Domain="], "needs a Domain"),
            (["Domain=Orders_1"], "Domain cannot be 'Orders_1'"),
            (["Secure=true", "Runtime=ecs", "Listeners=PLAINTEXT://:9093"], "begins with SASL_SSL"),
            (["ConsoleCidr=10.0.0.0/8"], "needs Secure=true"),
            (["SchemaClientCidr=10.0.0.0/8"], "needs Secure=true"),
            (["GlueSchemas=true"], "needs GlueEndpoint=true"),
            (["Secure=true", "DeviceCidr=0.0.0.0/0"], "DeviceCidr cannot be"),
            (["CertificateSecret=company/kafka"], "needs Secure=true"),
        ]:
            assert message in world.operate("create", FIRST_VERSION, *parameters, code=2), parameters
        assert not world.cloud.stacks

        world.apply_stacks("ec2")
        assert "Secure cannot change" in world.operate("change", "Secure=true", code=1)
        assert "without Secure=true" in world.operate("renew", code=1)
        printed = world.operate("change", "--dry-run", "InstanceType=m7i.xlarge")
        assert "without TLS" in printed and "InstanceType changes from 'm7i.large' to 'm7i.xlarge'" in printed, printed


def test_an_open_cluster_gets_names_when_its_instances_are_replaced():
    with World(has_names=True) as world:
        a, b, c = world.start_cluster()
        parts = {key: world.cloud.objects.pop(key) for key in list(world.cloud.objects) if key.endswith(".sh")}
        assert "publish a newer one" in world.operate("change", f"Domain={DOMAIN}", code=1)
        world.cloud.objects |= parts
        world.operate("change", f"Domain={DOMAIN}")
        a.terminate()
        new = world.launch("a")
        world.wait_for_state("InService", new)
        assert f"{new.volume().id}.{DOMAIN}:{world.client_port}" in world.klamm(b, "cluster", "status")
        world.check_cluster(b, c, new)
        assert "Domain cannot change" in world.operate("change", "Domain=", code=1)


def _mqtt_accepts(world, machine, password):
    """Sends CONNECT of MQTT 3.1.1 with a user and a password."""
    fields = b"".join(len(each).to_bytes(2, "big") + each.encode() for each in ["device", "sensor", password])
    packet = b"\0\4MQTT\4\xc2\0\x3c" + fields
    context = ssl.create_default_context(cafile=world.keys / "ca.pem")
    with (
        socket.create_connection((machine.address, world.mqtt_port), 60) as plain,
        context.wrap_socket(plain, server_hostname=world.domain) as connection,
    ):
        connection.sendall(bytes([0x10, len(packet)]) + packet)
        return connection.recv(4) == b"\x20\2\0\0"


def _store(world, text):
    key = arn("secretsmanager", "secret:company/kafka-a1B2c3")
    world.cloud.secrets[key] = Secret(key, "company/kafka", text)
    return world.cloud.secrets[key]


def _keystore(world, names=(OWN_DOMAIN, f"*.{OWN_DOMAIN}"), days=30):
    """Returns a new RSA key with its certificate, the issuer and the root of a company."""

    def issue(name, issuer, extension, days=30):
        (world.directory / "extensions").write_text(extension)
        signer = ["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"] if issuer else ["-key", f"{name}.key"]
        request = ["-new", "-newkey", "rsa:2048", "-noenc", "-keyout", f"{name}.key", "-subj", f"/CN={name}"]
        text = run("openssl", "req", *request, cwd=world.directory)
        words = ["-req", *signer, "-days", days, "-extfile", "extensions", "-out", f"{name}.pem"]
        run("openssl", "x509", *words, stdin=text, cwd=world.directory)

    if not (world.directory / "root.pem").exists():
        issue("root", None, "basicConstraints=critical,CA:true")
        issue("issuer", "root", "basicConstraints=critical,CA:true")
    issue("brokers", "issuer", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names), days)
    files = ["brokers.key", "brokers.pem", "issuer.pem", "root.pem"]
    return "".join((world.directory / name).read_text() for name in files)


def _blocks(text):
    return [f"-----BEGIN{block}" for block in text.split("-----BEGIN")[1:]]
