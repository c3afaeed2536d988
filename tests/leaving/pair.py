"""A Kafka 3.9 and a Klamm that get the same requests."""

import copy
import itertools

import formats
import wire
from differences import DIFFERENCES, Exchange
from raw import RawClient, only

from harness.process import free_port

PASSWORD = "a-password"
LOGIN = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_billing="{PASSWORD}";'
SETTINGS = {
    "auto.create.topics.enable": "false",
    # The harness changes each of these on one side.
    "log.segment.delete.delay.ms": 0,
    "log.index.size.max.bytes": 1 << 18,
    "min.insync.replicas": 1,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "delegation.token.secret.key": "a-secret-for-tokens-that-is-long-enough",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.sasl.plain.sasl.jaas.config": LOGIN,
}
# The order of these arrays has no meaning.
UNORDERED = {"topics", "partitions", "resources", "settings", "acls"}


class Pair:
    def __init__(self, bed, size):
        sasl_ports = []

        def with_sasl(broker):
            sasl_ports.append(free_port())
            return {
                "listeners": f"PLAINTEXT://{broker.address},SASL://127.0.0.1:{sasl_ports[-1]}",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT",
            }

        self.klamm = RawClient(bed, bed.klamm(size, SETTINGS, own_settings=with_sasl))
        self.kafka = RawClient(bed, bed.kafka("3.9", size, listeners={"SASL": "SASL_PLAINTEXT"}, settings=SETTINGS))
        self.sasl_ports = {self.klamm: sasl_ports[0], self.kafka: self.kafka.side.cluster.ports["SASL"]}
        self.clients = [self.kafka, self.klamm]
        self.size = size
        self.compared = 0
        self.mismatches = []
        self.differences = set()
        self._numbers = itertools.count()

    def name(self, stem):
        return f"{stem}-{next(self._numbers)}"

    def topic(self, stem, partitions=1, settings=None):
        """Creates a new topic on both sides, and returns its name."""
        topic = self.name(stem)
        for client in self.clients:
            client.create(topic, partitions, settings)
        return topic

    def ask(self, case, route, api, version, /, **request):
        """Compares the responses of the brokers that `route` chooses. Returns what both have in common, if they agree,
        and otherwise Kafka's response."""
        responses = [client.ask(route(client), api, version, **request) for client in self.clients]
        if api == wire.FETCH:
            for topic in [topic for response in responses if response for topic in response["topics"]]:
                for partition in topic["partitions"]:
                    partition["records"] = formats.read(partition["records"])
        exchange = Exchange(case, version, _sorted(request), *map(_sorted, responses), self.kafka)
        for difference in DIFFERENCES:
            if all(responses) and difference.api in (api, None):
                was_different = exchange.kafka != exchange.klamm
                before = copy.deepcopy([exchange.kafka, exchange.klamm])
                difference.remove(exchange)
                if was_different and before != [exchange.kafka, exchange.klamm]:
                    self.differences.add(difference.remove.__name__)
        self._judge(f"{api.name} {version}, {case}", exchange.kafka, exchange.klamm)
        return exchange.kafka

    def ask_leader(self, case, api, version, /, **request):
        """Like `ask`, for the leader of the request's first partition."""
        topic = request["topics"][0]
        index = topic["partitions"][0]["index"]
        return self.ask(case, lambda client: client.leader(topic["name"], index), api, version, **request)

    def ask_partition(self, case, api, version, /, **request):
        """Like `ask_leader`, for a request with one partition. Returns its result."""
        response = self.ask_leader(case, api, version, **request)
        return response and only(response)

    def compare(self, case, observe):
        """Compares what a function finds on each side. This is for requests and results with ids, paths or times."""
        found = [_sorted(observe(client)) for client in self.clients]
        self._judge(case, *found)
        return found[0]

    def verdict(self):
        assert not self.mismatches, "\n".join([f"{len(self.mismatches)} responses differ", *self.mismatches])
        return f"{self.compared} responses agree, apart from {', '.join(sorted(self.differences))}"

    def _judge(self, case, kafka, klamm):
        self.compared += 1
        if places := list(itertools.islice(_mismatches("", kafka, klamm), 4)):
            self.mismatches.append(f"{case}: {'; '.join(places)}")


def _sorted(value, field=None):
    if isinstance(value, dict):
        return {name: _sorted(inner, name) for name, inner in value.items()}
    if not isinstance(value, list):
        return value
    items = [_sorted(item) for item in value]
    return sorted(items, key=_identity) if field in UNORDERED else items


def _identity(item):
    if not isinstance(item, dict):
        return repr(item)
    return repr([item.get(field) for field in ["name", "index", "kind", "principal", "operation"]])


def _mismatches(path, kafka, klamm):
    if kafka == klamm:
        return
    if isinstance(kafka, tuple) and isinstance(klamm, tuple) and hasattr(kafka, "_asdict"):
        yield from _mismatches(path, kafka._asdict(), klamm._asdict())
    elif isinstance(kafka, dict) and isinstance(klamm, dict) and kafka.keys() == klamm.keys():
        for name in kafka:
            yield from _mismatches(f"{path}.{name}", kafka[name], klamm[name])
    elif isinstance(kafka, list) and isinstance(klamm, list) and len(kafka) == len(klamm):
        for number, items in enumerate(zip(kafka, klamm, strict=True)):
            yield from _mismatches(f"{path}[{number}]", *items)
    else:
        yield f"{path or 'the response'} is {kafka!r:.400} in Kafka, and {klamm!r:.400} in Klamm"
