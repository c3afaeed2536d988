"""Follows docs/standby.md with a whole pipeline: devices, a producer, a group, push delivery, schemas and a table."""

import collections
import contextlib
import itertools
import json
import secrets
import threading
import urllib.error
import urllib.request

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from confluent_kafka import KafkaException
from endpoint import Endpoint
from manuals import commands, repeat
from testbed import Testbed

from harness.process import free_port
from runner.programs import eventually

Manual = collections.namedtuple(
    "Manual", ["mirror", "mirror_back", "switch", "force", "resync", "switch_back", "subscribe", "show_subscription"]
)
SCHEMA = {"schema": '"long"'}
TABLE = ["remote.storage.enable=true", "klamm.table.enable=true", "klamm.table.flush.ms=1000"]


def start_cluster(bed, size, secret):
    settings = {
        "klamm.cluster.secret": secret,
        "klamm.push.allow": "127.0.0.1",
        "klamm.archive.url": f"dir:{bed.path('archive')}",
    }
    ports = ["ingest", "registry"]
    return bed.klamm(
        size, settings, own_settings=lambda _: {f"klamm.{port}.listeners": f"127.0.0.1:{free_port()}" for port in ports}
    )


def url(side, port):
    return f"http://{side.brokers[0].settings[f'klamm.{port}.listeners']}"


def request(address, body=None):
    """Returns the response, or `None` after a failure that a client should retry."""
    data = None if body is None else json.dumps(body).encode()
    try:
        sent = urllib.request.Request(address, data, {"Content-Type": "application/json"})
        with urllib.request.urlopen(sent, timeout=60) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        # Devices drop a record that gets any other status.
        assert body is None or error.code == 503, error.read()
    except OSError:
        pass
    return None


class Applications(contextlib.AbstractContextManager):
    """Three writers of unique numbers, and a member of a group."""

    def __init__(self, side):
        self.acknowledged = {"http": [], "firehose": [], "kafka": []}
        self.consumed = []
        self._numbers = itertools.count()
        self._faults = []
        self._is_ending = threading.Event()
        self.move_to(side)

    def __exit__(self, *_):
        self._is_ending.set()

    def move_to(self, side):
        """Starts new clients. The old ones are not awaited, because a consumer of a lost cluster may never close."""
        self._side = side
        tasks = [self._post, self._put_record, self._produce, self._consume]
        self._threads = [threading.Thread(target=self._run, args=[task, side], daemon=True) for task in tasks]
        for thread in self._threads:
            thread.start()

    def stop(self):
        self._is_ending.set()
        for thread in self._threads:
            thread.join()
        assert not self._faults, self._faults

    def written(self):
        return {number for numbers in self.acknowledged.values() for number in list(numbers)}

    def wait_for_progress(self):
        for name, numbers in [*self.acknowledged.items(), ("the group", self.consumed)]:
            goal = len(numbers) + 10
            eventually(f"{name} continues", lambda numbers=numbers, goal=goal: self._faults or len(numbers) > goal)
        assert not self._faults, self._faults

    def _run(self, task, side):
        try:
            task(side)
        except Exception as error:
            self._faults.append(repr(error))

    def _stays_at(self, side):
        """Paces a client until it has to move or end."""
        return not self._is_ending.wait(0.05) and self._side is side

    def _post(self, side):
        while self._stays_at(side):
            number = next(self._numbers)
            if request(f"{url(side, 'ingest')}/v1/topics/orders/records?format=value&key={number}", number):
                self.acknowledged["http"].append(number)

    def _put_record(self, side):
        session = boto3.Session("key", "secret", region_name="eu-west-1")
        no_retries = Config(retries={"total_max_attempts": 1})
        firehose = session.client("firehose", endpoint_url=url(side, "ingest"), config=no_retries)
        while self._stays_at(side):
            number = next(self._numbers)
            try:
                firehose.put_record(DeliveryStreamName="orders", Record={"Data": str(number).encode()})
                self.acknowledged["firehose"].append(number)
            except ClientError as error:
                assert error.response["Error"]["Code"] == "ServiceUnavailableException", error
            except BotoCoreError:
                pass

    def _produce(self, side):
        def note(error, record):
            if error:
                self._faults.append(error)
            else:
                self.acknowledged["kafka"].append(int(record.value()))

        producer = side.producer()
        while self._stays_at(side):
            number = str(next(self._numbers))
            producer.produce("orders", number, number, on_delivery=note)
            producer.poll(0)

    def _consume(self, side):
        consumer = side.consumer("reporting", auto_offset_reset="earliest", session_timeout_ms=6000)
        consumer.subscribe(["orders"])
        with contextlib.closing(consumer):
            while self._stays_at(side):
                records = [record for record in consumer.consume(1000, 0.1) if not record.error()]
                self.consumed += [int(record.value()) for record in records]
                # Without the commit, these records are only read again.
                with contextlib.suppress(KafkaException):
                    consumer.commit()


def check_nothing_is_missing(numbers, applications, endpoint):
    endpoint.wait_for(numbers)
    eventually("the group has read everything", lambda: set(applications.consumed) >= numbers)


def check_ids(endpoint):
    """A receiver that drops calls with a known id gets each record once."""
    calls = {(call.id, call.value) for call in list(endpoint.calls)}
    assert len({call_id for call_id, _ in calls}) == len(calls), "different records have the same id"
    assert len({value for _, value in calls}) == len(calls), "a record has two ids"


def test_a_pipeline_survives_each_step_of_the_manual():
    with Testbed() as bed, Endpoint() as endpoint:
        secret = secrets.token_hex()
        west, east = start_cluster(bed, 1, secret), start_cluster(bed, 3, secret)
        places = {"west:9092": west.addresses, "east:9092": east.addresses}
        places["https://billing.example.com/orders"] = endpoint.url
        manual = Manual(*commands("standby.md"))

        def run(line):
            for written, actual in places.items():
                line = line.replace(written, actual)
            repeat(line.partition("#")[0], bed.directory)

        west.create("orders", 3)
        schema = eventually(
            "the schema is registered",
            lambda: request(f"{url(west, 'registry')}/subjects/orders-value/versions", SCHEMA),
        )
        for line in [manual.subscribe, manual.mirror, manual.mirror_back, manual.show_subscription]:
            run(line)
        for side in [west, east]:
            eventually("the topic exists", lambda side=side: side.partitions("orders"))
            side.cluster.klamm("config", "set", "topic", "orders", *TABLE)

        with Applications(west) as applications:
            applications.wait_for_progress()

            # A planned switch and back, while all clients stay at west.
            exchanged = manual.switch.replace("west", "east", 1).replace("-b east", "-b west")
            for line in [manual.switch, exchanged]:
                run(line)
                applications.wait_for_progress()
            check_nothing_is_missing(applications.written(), applications, endpoint)
            check_ids(endpoint)

            # A disaster. The standby lacks the last records, which west has delivered.
            east.cluster.kill()
            applications.wait_for_progress()
            west.cluster.kill()
            for broker in east.brokers:
                broker.start()
            run(manual.force)
            applications.move_to(east)
            applications.wait_for_progress()
            eventually("east serves the schema", lambda: request(f"{url(east, 'registry')}/schemas/ids/{schema['id']}"))

            # The return.
            west.brokers[0].start()
            run(manual.resync)
            run(manual.switch_back)
            applications.move_to(west)
            applications.wait_for_progress()

            saved = {int(value) for value in west.values("orders.unmirrored")}
            assert saved
            check_nothing_is_missing(applications.written() - saved, applications, endpoint)
            applications.stop()

        check_ids(endpoint)
        east.wait_for_copy(west, "orders")
        values = west.values("orders")
        assert {int(value) for value in values} | saved >= applications.written()
        for side in [west, east]:
            side.cluster.wait_for_rows("orders", len(values))
            side.cluster.klamm("archive", "verify", "orders")


def test_the_status_names_what_is_not_copied():
    with Testbed() as bed:
        secret = secrets.token_hex()
        west, east = start_cluster(bed, 1, secret), start_cluster(bed, 1, secret)
        password = bed.file("password", "correct horse")

        def configure(side):
            side.cluster.klamm("config", "set", "topic", "orders", *TABLE)
            side.cluster.klamm("config", "set", "broker", "default", "log.cleaner.backoff.ms=20000")
            side.cluster.klamm("user", "set", "alice", "--password-file", password)
            side.cluster.klamm("quota", "set", "--user", "alice", "request_percentage=50")

        west.create("orders")
        configure(west)
        east.follow(west, "--quotas")
        names = ["klamm.table.enable", "log.cleaner.backoff.ms", ": alice", "request_percentage of user=alice"]
        status = east.wait_for("all are named", lambda status: all(name in str(status["uncopied"]) for name in names))
        assert status["problems"] == []
        assert "users are not copied" in east.cluster.try_klamm("mirror", "status", "old").stderr

        configure(east)
        status = east.wait_for("only the last line is left", lambda status: len(status["uncopied"]) == 1)
        assert "are never copied" in status["uncopied"][0]
