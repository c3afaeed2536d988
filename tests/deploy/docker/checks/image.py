"""Single containers: users, signals, mounted settings, and security."""

from containers.engine import empty_engine
from runner.programs import attempt, binary, eventually, run

BOOTSTRAP = ["--bootstrap", "127.0.0.1:9092"]
USERS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="test-only";'
LOGIN = "sasl.mechanisms=PLAIN\nsasl.username=shop\nsasl.password=test-only\n"


def start(engine, *options, **variables):
    environment = [f"--env={name}={value}" for name, value in variables.items()]
    container = engine.docker("run", "--detach", "--publish", "127.0.0.1:9092:9092", *environment, *options)
    eventually("the broker has started or failed", lambda: has_started_or_failed(engine.log(container)))
    assert " is ready" in engine.log(container)
    return container


def has_started_or_failed(log):
    return " is ready" in log or "klamm: " in log


def check_needs_login(engine, folder, client_settings):
    (folder / "client").write_text(client_settings + LOGIN)
    engine.klamm("produce", "t", *BOOTSTRAP, "--client-config", folder / "client", stdin="1\n")
    assert attempt(*engine.host.in_network(binary(), "topic", "list", *BOOTSTRAP, "--timeout", "3s")).returncode != 0


def test_a_broker_without_settings_serves_its_host_and_other_containers():
    with empty_engine() as engine:
        engine.docker("network", "create", "shop")
        start(engine, "--network=shop", "--name=kafka", "klamm")
        engine.klamm("produce", "t", *BOOTSTRAP, stdin="1\n")
        assert engine.klamm("consume", "t", "--group=outside", "--exit-at-end", *BOOTSTRAP) == "1\n"
        consume = ["consume", "t", "--group=inside", "--exit-at-end", "--bootstrap=kafka:9092"]
        assert engine.docker("run", "--network=shop", "klamm", *consume) == "1"


def test_a_mounted_file_keeps_its_logins_and_its_directory():
    with empty_engine() as engine:
        folder = engine.folder()
        (folder / "server.properties").write_text(
            "listeners=SASL_PLAINTEXT://:9092\nadvertised.listeners=SASL_PLAINTEXT://127.0.0.1:9092\n"
            "log.dirs=/bitnami/logs\nsasl.enabled.mechanisms=PLAIN\n"
            f"listener.name.sasl_plaintext.plain.sasl.jaas.config={USERS}\n"
        )
        named = [f"--volume={folder}:/settings", "klamm", "serve", "--config", "/settings/server.properties"]
        for options in [named, [f"--volume={folder}:/mnt/shared/config", "klamm"]]:
            container = start(engine, "--volume=records:/bitnami", *options)
            check_needs_login(engine, folder, "security.protocol=SASL_PLAINTEXT\n")
            engine.docker("cp", f"{container}:/bitnami/logs/meta.properties", engine.folder())
            engine.docker("rm", "--force", container)


def test_keystore_and_users_are_in_the_folder_for_secrets():
    with empty_engine() as engine:
        folder = engine.folder()
        subject = ["-subj", "/CN=kafka", "-addext", "subjectAltName=IP:127.0.0.1"]
        run("openssl", "req", "-x509", "-nodes", *subject, "-keyout", "key", "-out", "certificate", cwd=folder)
        (folder / "password").write_text("test-only\n")
        export = ["pkcs12", "-export", "-inkey", "key", "-in", "certificate", "-passout", "file:password"]
        run("openssl", *export, "-out", "keystore", cwd=folder)
        (folder / "keystore").chmod(0o644)
        (folder / "jaas.conf").write_text(f"KafkaServer {{ {USERS} }};")
        start(
            engine,
            f"--volume={folder}:/etc/kafka/secrets",
            "klamm",
            KAFKA_ADVERTISED_LISTENERS="SASL_SSL://127.0.0.1:9092",
            KAFKA_SSL_KEYSTORE_FILENAME="keystore",
            KAFKA_SSL_KEYSTORE_CREDENTIALS="password",
            KAFKA_SSL_KEY_CREDENTIALS="password",
            KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM="",
            KAFKA_SASL_ENABLED_MECHANISMS="PLAIN",
            KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL="PLAIN",
            KAFKA_OPTS="-Xss1m -Djava.security.auth.login.config=/etc/kafka/secrets/jaas.conf",
        )
        check_needs_login(engine, folder, f"security.protocol=SASL_SSL\nssl.ca.location={folder}/certificate\n")


def test_any_user_can_write_a_new_volume_and_learns_the_remedy_for_a_folder():
    with empty_engine() as engine:
        start(engine, "--user", "12345:12345", "klamm")
        refused = engine.try_docker("run", "--user", "12345", "--volume", f"{engine.folder()}:/data", "klamm")
        assert "chown -R 12345" in refused.stderr, refused


def test_a_volume_with_the_data_of_kafka_is_left_unchanged():
    files = {"meta.properties": "version=0\nbroker.id=1\n", "recovery-point-offset-checkpoint": "0\n0\n"}
    with empty_engine() as engine:
        folder = engine.folder()
        for name, text in files.items():
            (folder / name).write_text(text)
        for user in [0, 10001]:
            refused = engine.try_docker("run", "--user", user, "--volume", f"{folder}:/var/lib/kafka/data", "klamm")
            assert "klamm mirror" in refused.stderr, refused
        assert {file.name: file.read_text() for file in folder.iterdir()} == files


def test_the_demo_runs():
    with empty_engine() as engine:
        assert "acknowledged" in engine.docker("run", "klamm", "demo", "--rate=100", "--seconds=15")


def test_a_command_ends_on_sigterm():
    with empty_engine() as engine:
        container = engine.docker("run", "--detach", "klamm", "cluster", "health", "--wait", "10m")
        eventually("it has started its child", lambda: engine.docker("top", container).count("--wait") == 2)
        engine.docker("stop", "-t", 100, container)
        assert engine.docker("wait", container) == "143"
