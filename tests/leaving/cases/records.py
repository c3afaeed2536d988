"""Writes and reads records in the old versions."""

import itertools
import random
import time

import wire
from differences import MIXED, STARTED
from formats import CODECS, NO_TIME, OLD_CODECS, Record, compress, current_batch, entry, old_batch
from raw import EARLIEST, LATEST, TIMEOUT_MS, on, only

from runner.programs import eventually

HOUR = 3_600_000
# The times of records are before the start of the test, so that they differ from any that a broker gives.
BEGINNING = STARTED - HOUR
LARGE = 1 << 20
FETCH_VERSIONS = range(4)
# Each version of Produce with the formats that it may carry.
WRITERS = [(0, 0), (1, 0), (2, 0), (2, 1)]
TWO = [Record(b"key", b"first", BEGINNING), Record(b"key", b"second", BEGINNING + 1)]


def produce(pair, case, version, topic, records, index=0, acks=-1):
    fields = {"transactional_id": None, "acks": acks, "timeout": TIMEOUT_MS}
    return pair.ask_partition(case, wire.PRODUCE, version, topics=on(topic, index, records=records), **fields)


def fetch(pair, case, version, topic, offset, index=0, max_bytes=LARGE):
    fields = {"replica": -1, "wait": 0, "min_bytes": 0, "max_bytes": 50 * LARGE}
    topics = on(topic, index, offset=offset, max_bytes=max_bytes)
    return pair.ask_partition(f"{case}, from {offset}, {max_bytes} bytes", wire.FETCH, version, topics=topics, **fields)


def read_to_the_end(pair, case, version, topic, offset=0, index=0):
    """Compares each record from this offset on, and returns them."""
    records = []
    while True:
        result = fetch(pair, case, version, topic, offset, index)
        found = result["records"].records
        records += found
        # Kafka does not get past a marker by itself.
        offset = found[-1].offset + 1 if found else offset + 1
        if offset >= result["high_watermark"]:
            return records


def list_offsets(pair, case, topic, at, index=0, count=1):
    topics = on(topic, index, time=at, count=count)
    return pair.ask_partition(f"{case}, {count} at {at}", wire.LIST_OFFSETS, 0, replica=-1, topics=topics)


def delete_records(pair, topic, offset):
    pair.ask_partition("a new start", wire.DELETE_RECORDS, 0, topics=on(topic, offset=offset), timeout=TIMEOUT_MS)


def every_writer_with_every_reader(pair):
    topic = pair.topic("formats")
    written = 0
    for (version, magic), codec in itertools.product(WRITERS, OLD_CODECS):
        produce(pair, f"format {magic} with {codec}", version, topic, old_batch(magic, codec, TWO))
        written += len(TWO)
    for codec in OLD_CODECS:
        # More than one block of each codec.
        long = [Record(None, bytes(range(256)) * 300, BEGINNING), Record(b"", None, BEGINNING)]
        produce(pair, f"long records with {codec}", 2, topic, old_batch(1, codec, long))
        produce(pair, codec, 7, topic, current_batch(codec, TWO))
        for commits in [True, False]:
            pair.compare("a transaction", lambda client, a=codec, b=commits: client.transact(topic, a, TWO, b))
        written += 4 * len(TWO)
    for version in FETCH_VERSIONS:
        assert len(read_to_the_end(pair, "all formats", version, topic)) == written or pair.mismatches
    pair.compare(
        "a current consumer",
        lambda client: [record[:5] for record in client.side.records(topic, "read_uncommitted")],
    )


def sequence(pair, seed, steps):
    """Random writes and reads. Ends at the first difference, after which the two logs may differ."""
    chance = random.Random(seed)
    codec_of_topic = chance.choice(["producer"] * 4 + ["uncompressed", *OLD_CODECS[1:]])
    topic = pair.topic("sequence", settings={"compression.type": codec_of_topic})
    known = len(pair.mismatches)
    start = end = 0
    for step in range(steps):
        case = f"step {step} of SEED={seed}"
        codec = chance.choice(OLD_CODECS)
        records = [_any_record(chance) for _ in range(chance.choice([1, 1, 2, 5, 40]))]
        match chance.choices(["old", "current", "transaction", "fetch", "list", "delete"], [8, 3, 2, 12, 2, 1])[0]:
            case "old":
                version, magic = chance.choice(WRITERS)
                # Old producers number their records in many ways, and brokers ignore the numbers.
                offsets = chance.choice([None, None, [0] * len(records), range(7, 7 + len(records))])
                batch = old_batch(magic, codec, records, offsets)
                produce(pair, f"{case}, format {magic} with {codec}, offsets {offsets!r:.20}", version, topic, batch)
            case "current":
                produce(pair, case, 7, topic, current_batch(codec, records))
            case "transaction":
                arguments = (topic, codec, records, chance.random() < 0.5)
                pair.compare(case, lambda client, arguments=arguments: client.transact(*arguments))
            case "fetch":
                offset = chance.randint(max(start - 1, 0), end + 1)
                limit = chance.choice([1, 100, 1000, 10_000, LARGE])
                fetch(pair, case, chance.choice(FETCH_VERSIONS), topic, offset, max_bytes=limit)
            case "list":
                list_offsets(pair, case, topic, chance.choice([EARLIEST, LATEST]), count=chance.choice([1, 1, 10]))
            case "delete":
                start = chance.randint(start, (start + end) // 2)
                delete_records(pair, topic, start)
        end = pair.kafka.offset_at(topic, 0, LATEST)
        if len(pair.mismatches) > known:
            return
    for version in FETCH_VERSIONS:
        read_to_the_end(pair, f"the end of SEED={seed}", version, topic, start)


def _any_record(chance):
    key = chance.choice([None, b"", chance.randbytes(8)])
    value = chance.choice([None, b"", chance.randbytes(20), chance.randbytes(10) * chance.randint(1, 200)])
    return Record(key, value, BEGINNING + chance.randrange(60_000))


def malformed_records(pair):
    plain = old_batch(1, "none", TWO)
    zipped = old_batch(1, "gzip", TWO)

    def wrapped(magic, codec, content):
        return entry(magic, CODECS.index(codec), 1, Record(None, content, BEGINNING))

    def damaged(content):
        return content[:-1] + bytes([content[-1] ^ 1])

    batches = {
        "a wrong checksum": damaged(plain),
        "a wrong checksum in format 0": damaged(old_batch(0, "none", TWO)),
        "a wrong checksum of the wrapper": damaged(zipped),
        "a wrong checksum inside": wrapped(1, "gzip", compress(1, "gzip", damaged(plain))),
        "no records": b"",
        "less than an entry": plain[:20],
        "a second entry that is cut off": plain[:-3],
        "a wrapper without records": wrapped(1, "gzip", compress(1, "gzip", b"")),
        "a wrapper without a value": wrapped(1, "gzip", None),
        "a wrapper that is not compressed": wrapped(1, "gzip", plain),
        "a wrapper in a wrapper": wrapped(1, "gzip", compress(1, "gzip", zipped)),
        "two wrappers": zipped + zipped,
        "a wrapper after plain entries": plain + zipped,
        "format 0 in a wrapper of format 1": wrapped(1, "gzip", compress(1, "gzip", old_batch(0, "none", TWO))),
        "both formats": old_batch(0, "none", TWO) + plain,
        "format 2": current_batch("none", TWO),
        "zstd": old_batch(1, "zstd", TWO),
        "an unknown codec": entry(1, 7, 0, TWO[0]),
        "the right LZ4 checksum in format 0": wrapped(0, "lz4", compress(1, "lz4", old_batch(0, "none", TWO))),
        "the old LZ4 checksum in format 1": wrapped(1, "lz4", compress(0, "lz4", plain)),
        "the flag for the broker's time": entry(1, 8, 0, TWO[0]),
        "no time": old_batch(1, "none", [Record(b"key", b"value", NO_TIME)]),
    }
    topic = pair.topic("malformed", len(batches) + 2)
    cases = [(case, 2, batch) for case, batch in batches.items()]
    cases += [("format 1", 0, plain), ("format 1", 3, plain)]
    for index, (case, version, batch) in enumerate(cases):
        known = len(pair.mismatches)
        produce(pair, case, version, topic, batch, index)
        if case in MIXED:
            stored = [record.value for record in only(pair.klamm.fetch(2, topic, 0, index))["records"].records]
            assert stored in ([], *([record.value for record in TWO] * times for times in [1, 2])), case
        elif len(pair.mismatches) == known:
            read_to_the_end(pair, f"after {case}", 2, topic, index=index)


def refused_writes(pair):
    small = pair.topic("small", settings={"max.message.bytes": "1000"})
    compacted = pair.topic("compacted", settings={"cleanup.policy": "compact"})
    punctual = pair.topic("punctual", settings={"message.timestamp.difference.max.ms": "60000"})
    noise = random.Random(0).randbytes(2000)
    for (version, magic), codec in itertools.product(WRITERS, ["none", "gzip"]):
        for case, topic, records in [
            ("too large", small, [Record(None, noise, BEGINNING)]),
            ("too large together", small, [Record(None, noise[n::4], BEGINNING) for n in range(4)]),
            ("without a key", compacted, [TWO[0], Record(None, b"value", BEGINNING)]),
            ("an hour late", punctual, TWO),
            ("an unknown topic", "unknown", TWO),
        ]:
            produce(pair, f"{case}, format {magic} with {codec}", version, topic, old_batch(magic, codec, records))
    for version in range(3):
        produce(pair, "an unknown partition", version, small, old_batch(0, "none", TWO), index=9)
        produce(pair, "acks=2", version, small, old_batch(0, "none", TWO), acks=2)
        produce(pair, "an internal topic", version, "__consumer_offsets", old_batch(0, "none", TWO))


def writes_without_a_response(pair):
    topic = pair.topic("unacknowledged")
    for version, client in itertools.product(range(3), pair.clients):
        topics = on(topic, records=old_batch(0, "none", TWO))
        connection = client.connect(client.leader(topic))
        connection.send(wire.PRODUCE, version, acks=0, timeout=TIMEOUT_MS, topics=topics)
        # A response to the write would arrive in place of this one.
        assert connection.ask(wire.API_VERSIONS, 0)["error"] == 0
    for client in pair.clients:
        eventually("the records are written", lambda client=client: client.offset_at(topic, 0, LATEST) == 3 * len(TWO))
    read_to_the_end(pair, "after acks=0", 2, topic)


def times_of_the_broker(pair):
    topic = pair.topic("appended", settings={"message.timestamp.type": "LogAppendTime"})

    def write_and_read(client):
        found = []
        for magic, codec in itertools.product([0, 1], OLD_CODECS):
            before = int(time.time() * 1000)
            written = only(client.produce(2, topic, old_batch(magic, codec, TWO)))
            found.append(before <= written["append_time"] <= time.time() * 1000)
            for version in [1, 2]:
                first = only(client.fetch(version, topic, written["offset"]))["records"].records[0]
                found.append(first._replace(time=first.time == written["append_time"]))
        return found

    pair.compare("LogAppendTime", write_and_read)


def refused_reads(pair):
    topic = pair.topic("short")
    unconverted = pair.topic("unconverted", settings={"message.downconversion.enable": "false"})
    with_zstd = pair.topic("zstd-batch")
    all_zstd = pair.topic("zstd-topic", settings={"compression.type": "zstd"})
    for name, codec in [(topic, "none"), (unconverted, "none"), (with_zstd, "zstd"), (all_zstd, "none")]:
        produce(pair, "two records", 7, name, current_batch(codec, TWO))
    produce(pair, "a topic with zstd", 2, all_zstd, old_batch(1, "gzip", TWO))
    delete_records(pair, topic, 1)
    for version in FETCH_VERSIONS:
        for offset in [-1, 0, 1, 2, 3]:
            fetch(pair, "the log has only offset 1", version, topic, offset)
        fetch(pair, "an unknown topic", version, "unknown", 0)
        fetch(pair, "an unknown partition", version, topic, 0, index=9)
        fetch(pair, "conversion is disabled", version, unconverted, 0)
        fetch(pair, "a batch with zstd", version, with_zstd, 0)
        fetch(pair, "a topic with zstd", version, all_zstd, 0)


def several_partitions(pair):
    """One failing partition does not affect the others. With three brokers, each is asked for all partitions."""
    topics = [pair.topic("several", 3), pair.topic("several", 1), "unknown"]
    batch = old_batch(1, "snappy", TWO)

    def for_all(**fields):
        return [{"name": name, "partitions": [{"index": index, **fields} for index in range(3)]} for name in topics]

    def ask_all(api, version, **request):
        def results(client):
            found = {}
            for port in client.ports:
                for topic in client.ask(port, api, version, **request)["topics"]:
                    for result in topic["partitions"]:
                        result["records"] = bool(result.get("records"))
                        found.setdefault(f"{topic['name']}-{result['index']}", []).append(result)
            return {partition: sorted(listed, key=repr) for partition, listed in found.items()}

        pair.compare(f"{api.name} {version}, all partitions at each broker", results)

    for version in range(3):
        ask_all(wire.PRODUCE, version, acks=-1, timeout=TIMEOUT_MS, topics=for_all(records=batch))
    for version in FETCH_VERSIONS:
        partitions = for_all(offset=1, max_bytes=LARGE)
        ask_all(wire.FETCH, version, replica=-1, wait=0, min_bytes=0, max_bytes=LARGE, topics=partitions)
    ask_all(wire.LIST_OFFSETS, 0, replica=-1, topics=for_all(time=LATEST, count=1))


def waiting_reads(pair):
    topic = pair.topic("waiting")

    def wait_and_write(client):
        found = []
        for version in FETCH_VERSIONS:
            connection = client.connect(client.leader(topic))
            topics = on(topic, offset=version, max_bytes=LARGE)
            # Longer than the connection's patience.
            connection.send(wire.FETCH, version, replica=-1, wait=600_000, min_bytes=1, max_bytes=LARGE, topics=topics)
            client.produce(2, topic, old_batch(1, "none", TWO[:1]))
            found.append(TWO[0].value in only(connection.receive(wire.FETCH, version))["records"])
        return found

    assert all(pair.compare("a write ends a waiting fetch", wait_and_write))


def offsets_by_time(pair):
    topic = pair.topic("times")
    for count, at in itertools.product([1, 5], [EARLIEST, LATEST, BEGINNING]):
        list_offsets(pair, "an empty log", topic, at, count=count)
    for number, codec in enumerate(OLD_CODECS):
        records = [Record(None, b"value", BEGINNING + 100 * number + 10 * place) for place in range(3)]
        produce(pair, codec, 2, topic, old_batch(1, codec, records))
    delete_records(pair, topic, 1)
    times = [EARLIEST, LATEST, 0, BEGINNING + 10, BEGINNING + 111, BEGINNING + 320, STARTED + HOUR]
    for count, at in itertools.product([0, 1, 5], times):
        list_offsets(pair, "twelve records", topic, at, count=count)
    list_offsets(pair, "an unknown topic", "unknown", LATEST)
    list_offsets(pair, "an unknown partition", topic, LATEST, index=9)


CASES = [
    every_writer_with_every_reader,
    malformed_records,
    refused_writes,
    writes_without_a_response,
    times_of_the_broker,
    refused_reads,
    several_partitions,
    waiting_reads,
    offsets_by_time,
]
