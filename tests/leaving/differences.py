"""Where Klamm's responses differ from those of Kafka 3.9 on purpose.

Each function gets an exchange, and removes only its own difference from the two responses. It leaves them alone if
Klamm's response is not the intended one, so that the comparison fails.
"""

import time
from collections.abc import Callable
from typing import NamedTuple

import wire
from formats import NO_TIME
from raw import EARLIEST, LATEST, RawClient

STARTED = int(time.time() * 1000)
SET_ON_TOPIC = 1
OTHER_DEFAULTS = {"flush.ms", "message.timestamp.after.max.ms"}
INVALID_RECORD = 87
UNKNOWN_SERVER_ERROR = -1
# These name cases of `malformed_records`.
WITHOUT_A_RECORD = {"no records", "less than an entry"}
MIXED = {"two wrappers", "a wrapper after plain entries", "format 0 in a wrapper of format 1", "both formats"}


class Exchange(NamedTuple):
    case: str
    version: int
    request: dict
    kafka: dict
    klamm: dict
    # For further questions to Kafka.
    oracle: RawClient

    def partitions(self):
        """Yields the topic, the request, Kafka's result and Klamm's result of each partition."""
        for topic, *results in zip(self.request["topics"], self.kafka["topics"], self.klamm["topics"], strict=False):
            for partition in zip(topic["partitions"], *(result["partitions"] for result in results), strict=False):
                yield topic["name"], *partition

    def settings(self):
        """Yields both descriptions of each resource's settings."""
        for kafka, klamm in zip(self.kafka["resources"], self.klamm["resources"], strict=False):
            yield kafka["settings"], klamm["settings"]


class Difference(NamedTuple):
    api: wire.Api | None
    remove: Callable[[Exchange], None]
    reason: str


def texts_of_errors(exchange):
    def shorten(value):
        if isinstance(value, dict) and "message" in value:
            value["message"] = "a text" if value["error"] else None
        for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else []:
            shorten(inner)

    shorten([exchange.kafka, exchange.klamm])


def unreadable_records(exchange):
    for _, _, kafka, klamm in exchange.partitions():
        is_dropped = exchange.case in WITHOUT_A_RECORD and (kafka["error"], kafka["offset"]) == (0, -1)
        if (is_dropped or kafka["error"] == UNKNOWN_SERVER_ERROR) and klamm["error"] == INVALID_RECORD:
            kafka["error"] = INVALID_RECORD


def mixed_entries(exchange):
    for _, _, kafka, klamm in exchange.partitions():
        if exchange.case in MIXED and (kafka["error"], klamm["error"], klamm["offset"]) == (INVALID_RECORD, 0, 0):
            kafka.update(error=0, offset=0)


def topics_named_twice(exchange):
    klamm = exchange.klamm["topics"]
    klamm[:] = [topic for number, topic in enumerate(klamm) if not topic["error"] or topic not in klamm[:number]]


def cut_entries(exchange):
    for _, _, kafka, _ in exchange.partitions():
        kafka["records"] = kafka["records"]._replace(rest=0)


def records_before_the_offset(exchange):
    for _, asked, kafka, _ in exchange.partitions():
        records = kafka["records"].records
        records[:] = [record for record in records if record.offset >= asked["offset"]]


def repeated_records(exchange):
    for _, _, kafka, _ in exchange.partitions():
        records = kafka["records"].records
        records[:] = dict.fromkeys(records)


def number_of_records(exchange):
    for _, asked, kafka, klamm in exchange.partitions():
        theirs, ours = kafka["records"], klamm["records"]
        is_within_limit = len(ours.sizes) == 1 or sum(ours.sizes) <= asked["max_bytes"]
        if is_within_limit and (ours.records or not theirs.records):
            common = min(len(theirs.records), len(ours.records))
            for entries in [theirs, ours]:
                del entries.records[common:]
                entries.sizes.clear()


def records_without_a_time(exchange):
    for _, _, kafka, klamm in exchange.partitions():
        records = klamm["records"].records
        for number, (theirs, ours) in enumerate(zip(kafka["records"].records, records, strict=False)):
            if theirs.time == NO_TIME and STARTED <= ours.time <= time.time() * 1000:
                records[number] = ours._replace(time=NO_TIME)


def offsets_of_segments(exchange):
    for topic, asked, kafka, klamm in exchange.partitions():
        if exchange.version > 0 or kafka["error"] or (asked["count"] == 0 and not klamm["offsets"]):
            continue
        if asked["time"] in (EARLIEST, LATEST) and asked["count"] > 0:
            del kafka["offsets"][1:]
        else:
            exact = exchange.oracle.offset_at(topic, asked["index"], asked["time"])
            kafka["offsets"] = [exact if exact >= 0 else exchange.oracle.offset_at(topic, asked["index"], LATEST)]


def flags_of_defaults(exchange):
    oracle = exchange.oracle
    later = oracle.ask(oracle.controller(), wire.DESCRIBE_CONFIGS, 1, with_synonyms=False, **exchange.request)
    for resource, (kafka, _) in zip(later["resources"], exchange.settings(), strict=False):
        own = {setting["name"] for setting in resource["settings"] if setting["source"] == SET_ON_TOPIC}
        for setting in kafka:
            setting["is_default"] = setting["name"] not in own


def further_settings(exchange):
    for kafka, klamm in exchange.settings():
        common = {setting["name"] for setting in kafka} & {setting["name"] for setting in klamm}
        for settings in [kafka, klamm]:
            settings[:] = [setting for setting in settings if setting["name"] in common or not setting["is_default"]]


def defaults_of_settings(exchange):
    for kafka, klamm in exchange.settings():
        for theirs, ours in zip(kafka, klamm, strict=False):
            if theirs["name"] in OTHER_DEFAULTS and theirs["is_default"] and ours["is_default"]:
                theirs["value"] = ours["value"]


DIFFERENCES = [
    Difference(None, texts_of_errors, "Klamm words its own errors, and no client reads them."),
    Difference(
        wire.PRODUCE,
        unreadable_records,
        "Kafka reports a failed decompression as its own error, and acknowledges a request without a whole record.",
    ),
    Difference(
        wire.PRODUCE,
        mixed_entries,
        "Klamm accepts any mix of wrappers and formats, because each entry is valid by itself.",
    ),
    Difference(wire.DELETE_TOPICS, topics_named_twice, "Klamm refuses each mention of the topic, and Kafka only one."),
    Difference(
        wire.FETCH,
        cut_entries,
        "Kafka promises a size before it converts, and fills it with a part of an entry. Klamm converts first.",
    ),
    Difference(
        wire.FETCH,
        records_before_the_offset,
        "Klamm compresses the batch again in any case, so it leaves out records that the consumer would discard.",
    ),
    Difference(wire.FETCH, repeated_records, "If a fetch begins at a marker, Kafka sends the next batch twice."),
    Difference(
        wire.FETCH,
        number_of_records,
        "Kafka returns no record if the first entry exceeds the limit, or if it has read only a marker. The consumer "
        "then stalls. Klamm always returns the next entry, and others up to the limit.",
    ),
    Difference(
        wire.FETCH,
        records_without_a_time,
        "Retention, the archive and tables need a time for each record, so the broker gives its own.",
    ),
    Difference(
        wire.LIST_OFFSETS,
        offsets_of_segments,
        "Kafka lists the segments that were last changed before a time. Replicas and the archive have no common "
        "segments, so Klamm returns the one exact offset that version 1 finds, or the end. It ignores the number of "
        "offsets that the request allows.",
    ),
    Difference(
        wire.DESCRIBE_CONFIGS,
        flags_of_defaults,
        "Kafka 3.9 never sets `is_default`, so old topic managers take every setting for the topic's own. Klamm sets "
        "it for those that version 1 does not report as set on the topic.",
    ),
    Difference(wire.DESCRIBE_CONFIGS, further_settings, "Each has settings that the other lacks. None of them is set."),
    Difference(
        wire.DESCRIBE_CONFIGS, defaults_of_settings, "Klamm syncs each second, and has the defaults of Kafka 4."
    ),
]
