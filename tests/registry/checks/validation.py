"""Topics that validate schema ids, with Confluent's serializers for Python and with librdkafka."""

import itertools

from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.schema_registry import (
    record_subject_name_strategy,
    topic_record_subject_name_strategy,
    topic_subject_name_strategy,
)

import orders
from api import SCHEMA_NOT_FOUND, refusal, when_available
from runner.programs import LIMIT_SECONDS, eventually
from serializers import Encoded, Framing, Python
from sites import SCHEMAS, Testbed

VALIDATION = "confluent.value.schema.validation=true"
STRATEGIES = {
    "TopicNameStrategy": topic_subject_name_strategy,
    "RecordNameStrategy": record_subject_name_strategy,
    "TopicRecordNameStrategy": topic_record_subject_name_strategy,
}


def test_the_broker_expects_the_subjects_that_serializers_use():
    with Testbed() as bed:
        site = bed.site(1)
        producer = Producer(site.properties() | {"enable.idempotence": True, "compression.type": "zstd"})
        for language, strategy in itertools.product(orders.LANGUAGES, STRATEGIES):
            topic = orders.topic(strategy.lower(), language)
            setting = f"confluent.value.subject.name.strategy=io.confluent.kafka.serializers.subject.{strategy}"
            site.klamm("topic", "create", topic.name, "--config", VALIDATION, "--config", setting)
            # The id is the same under each subject, so the wrong strategy has to come first.
            wrong_strategy = next(name for name in STRATEGIES if name != strategy)
            for used, framing in itertools.product([wrong_strategy, strategy], Framing):
                settings = {"subject.name.strategy": STRATEGIES[used]}
                encoded = Python().encode(site.endpoint(), topic, orders.order(1), framing, settings)
                error = send(producer, topic.name, encoded)
                assert error == (None if used == strategy else KafkaError.INVALID_RECORD), (topic.name, used, error)


def test_a_transactional_producer_continues_after_a_refused_record():
    with Testbed() as bed:
        site = bed.site(1)
        site.klamm("topic", "create", "events", "--config", VALIDATION)
        producer = Producer(site.properties() | {"transactional.id": "shop"})
        producer.init_transactions(LIMIT_SECONDS)

        def begin_with_new_schema(label):
            producer.begin_transaction()
            header = site.endpoint().register("events-value", label).to_bytes(5)
            return send(producer, "events", Encoded(label.encode(), header))

        assert begin_with_new_schema("aborted") is None
        assert send(producer, "events", Encoded((99).to_bytes(5), b"")) == KafkaError.INVALID_RECORD
        assert refusal(producer.commit_transaction, LIMIT_SECONDS, kind=KafkaException).args[0].txn_requires_abort()
        producer.abort_transaction(LIMIT_SECONDS)

        # librdkafka skips the refused sequence number, and raises its epoch only after the log has objected.
        if begin_with_new_schema("committed") is not None:
            producer.abort_transaction(LIMIT_SECONDS)
            assert begin_with_new_schema("committed") is None
        producer.commit_transaction(LIMIT_SECONDS)
        assert values(site) == ["committed"]


def test_a_mirror_copies_unchecked_records_and_checks_producers_after_its_promotion():
    with Testbed() as bed:
        source = bed.site(1)
        target = bed.site(1)
        source.klamm("topic", "create", "events")
        source.klamm("produce", "events", stdin="old\n")
        target.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", "events", "--set", VALIDATION)
        assert values(target) == ["old"]
        promotion = ["mirror", "promote", "old", "--idle-for", "1s"]
        eventually("the topic is promoted", lambda: target.try_klamm(*promotion).returncode == 0)
        assert send(Producer(target.properties()), "events", Encoded(b"new", b"")) == KafkaError.INVALID_RECORD


def test_a_record_is_retried_while_the_mirror_of_its_schema_is_paused():
    with Testbed() as bed:
        source = bed.site(1)
        target = bed.site(1)
        first = source.endpoint().register("events-value", "first")
        target.klamm("topic", "create", "events", "--config", VALIDATION)
        target.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", SCHEMAS)
        when_available(target.endpoint().label_of, first, despite=(SCHEMA_NOT_FOUND,))
        target.klamm("mirror", "pause", "old")
        record = Encoded((first + 1).to_bytes(5), b"")
        without_retries = Producer(target.properties() | {"retries": 0})
        assert send(without_retries, "events", record) == KafkaError.NOT_ENOUGH_REPLICAS

        source.endpoint().register("events-value", "second")
        target.klamm("mirror", "resume", "old")
        assert send(Producer(target.properties()), "events", record) is None


def send(producer, topic, encoded):
    """Returns the error code, or `None`."""
    errors = []
    producer.produce(topic, encoded.value, headers=encoded.headers, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(LIMIT_SECONDS) == 0
    return errors[0] and errors[0].code()


def values(site):
    """The committed values of the topic `events`, once it has any."""
    return eventually("there are records", lambda: site.try_klamm("consume", "events", "--exit-at-end").stdout).split()
