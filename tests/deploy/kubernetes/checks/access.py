"""Who reaches the brokers, and with which certificate."""

import base64
import socket
import ssl
import urllib.error
import urllib.request

from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

import tools
from certificates import Authority
from load import Load
from world import BOOTSTRAP, NAMESPACE, World, in_kubernetes

_DOMAIN = "kafka.example.test"
_EXTERNAL = {"enabled": True, "domain": _DOMAIN, "sourceRanges": ["10.0.0.0/8"]}


@in_kubernetes()
def test_a_default_cluster_admits_only_its_users_also_from_outside(world: World):
    world.apply()
    ca = world.secret("klamm-tls")["ca.crt"]
    assert _status(f"https://{BOOTSTRAP}:8080/", ca) == 200
    for url in (":9644/metrics", ":9644/cluster", ":8080/v1/topics"):
        assert _status(f"https://{BOOTSTRAP}{url}", ca) == 401, url

    # The certificate gets another name, from the same CA.
    world.apply(external=_EXTERNAL, schemaRegistry={"enabled": True})
    subjects = f"https://{BOOTSTRAP}:8081/subjects"
    login = base64.b64encode(f"admin:{world.secret('klamm-auth')['admin-password']}".encode()).decode()
    assert _status(subjects, ca) == 401
    assert _status(urllib.request.Request(subjects, headers={"Authorization": f"Basic {login}"}), ca) == 200
    load = Load(world, bootstrap=f"klamm.{_DOMAIN}:9094", ca=ca)
    load.start()
    admin = AdminClient(load.config)
    told = {(broker.host, broker.port) for broker in admin.list_topics(timeout=60).brokers.values()}
    assert told == {(f"klamm-{number}.{_DOMAIN}", 9094) for number in range(3)}
    refusal = admin.create_topics([NewTopic("other", 1)])["other"].exception()
    assert isinstance(refusal, KafkaException) and refusal.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED

    errors = []
    stranger = Producer(load.config | {"sasl.password": "wrong", "error_cb": lambda error: errors.append(error.code())})
    world.eventually("the login fails", lambda: stranger.poll(0) >= 0 and KafkaError._AUTHENTICATION in errors)
    load.stop()
    return load.verify()


@in_kubernetes(needs=(tools.definitions,))
def test_renewed_certificates_are_used_without_a_restart_and_prometheus_trusts_them(world: World):
    world.install_definitions()
    inside, outside = Authority(), Authority()
    world.put_secret("auth", {"cluster-secret": "x" * 52, "admin-password": r"a, [b] $(c) \d=é"})
    world.put_secret("public", outside.issue(f"*.{_DOMAIN}"))
    world.values |= {
        "auth": {"existingSecret": "auth"},
        "tls": {"certManager": {"issuerRef": {"name": "company", "kind": "ClusterIssuer"}}},
        "external": _EXTERNAL | {"tlsSecret": "public"},
        "monitoring": {"podMonitor": True, "rules": True},
    }
    assert world.try_apply().returncode == 0

    def issue() -> str:
        """Does the work of cert-manager."""
        spec = world.objects("certificates", "apis/cert-manager.io/v1")["klamm"]["spec"]
        world.put_secret(spec["secretName"], data := inside.issue(*spec["dnsNames"]))
        return data["tls.crt"]

    issue()
    world.await_health()
    load = Load(world, ca=inside.pem)
    load.start()
    since = len(world.history.events)

    renewed = issue()
    world.put_secret("public", public := outside.issue(f"*.{_DOMAIN}"))
    for pod in world.pod_ids():
        host = f"{pod}.klamm-brokers.{NAMESPACE}.svc.cluster.local"
        for port in (9093, 9644, 8080):
            _await_certificate(world, (host, port), inside, renewed)
        _await_certificate(world, (f"{pod}.{_DOMAIN}", 9094), outside, public["tls.crt"])
    assert not world.history.events[since:]

    (endpoint,) = world.objects("podmonitors", "apis/monitoring.coreos.com/v1")["klamm"]["spec"]["podMetricsEndpoints"]
    tls, pod = endpoint["tlsConfig"], world.objects("pods")["klamm-1"]
    (port,) = [one["containerPort"] for one in pod["spec"]["containers"][0]["ports"] if one["name"] == endpoint["port"]]
    ca = world.secret(tls["ca"]["secret"]["name"])[tls["ca"]["secret"]["key"]]
    with _connect((pod["status"]["podIP"], port), tls["serverName"], ca) as connection:
        connection.sendall(f"GET /metrics HTTP/1.0\r\nHost: {pod['status']['podIP']}\r\n\r\n".encode())
        assert "\nklamm_ready 1\n" in connection.makefile().read()
    load.stop()
    return load.verify()


def _await_certificate(world: World, address: tuple[str, int], authority: Authority, expected: str) -> None:
    def is_used() -> bool:
        with _connect(address, address[0], authority.pem) as connection:
            return connection.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(expected)

    world.eventually(f"{address} has the new certificate", is_used)


def _connect(address: tuple[str, int], name: str, ca: str) -> ssl.SSLSocket:
    return _trusting(ca).wrap_socket(socket.create_connection(address, timeout=60), server_hostname=name)


def _status(url: str | urllib.request.Request, ca: str) -> int:
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=_trusting(ca))
    try:
        with urllib.request.build_opener(*handlers).open(url, timeout=60) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


def _trusting(ca: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=ca)
    return context
