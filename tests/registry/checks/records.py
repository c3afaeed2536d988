"""Each client reads what the others wrote, and so do tables and searches."""

import json

import orders
from api import refusal
from exchange import Exchange
from harness.duck import Duck
from harness.store import Directory
from serializers import ClientFailed, KafkaJs, Node, Python, all_clients
from sites import Testbed


def test_python_and_javascript_read_each_other():
    """The part that needs no Go compiler."""
    with Testbed() as bed:
        return check(bed, [Python(), Node(bed), KafkaJs(bed)])


def test_all_clients_read_each_other():
    with Testbed() as bed:
        return check(bed, all_clients(bed))


def check(bed, clients):
    site = bed.site()
    exchange = Exchange(clients).create_topics(site)
    exchange.write(site)
    count = exchange.read(site)
    exchange.register_again(site)
    return f"{count} values decoded"


def test_a_serializer_that_may_not_register_finds_a_schema_that_was_registered_as_text():
    with Testbed() as bed:
        endpoint = bed.site(1).endpoint()
        registrar = KafkaJs(bed)
        value = orders.order(1)
        lookup = {"auto.register.schemas": False}
        for language in orders.LANGUAGES:
            topic = orders.topic("shop", language)
            assert refusal(Python().encode, endpoint, topic, value, settings=lookup, kind=ClientFailed).status == 404
            schema_id = registrar.encode(endpoint, topic, value).schema_id
            for choice in [{}, {"use.latest.version": True}, {"use.schema.id": schema_id}]:
                encoded = Python().encode(endpoint, topic, value, settings=lookup | choice)
                assert encoded.schema_id == schema_id, (language, choice)
                assert registrar.decode(endpoint, topic, encoded) == value


def test_a_context_in_the_url_has_its_own_ids():
    with Testbed() as bed:
        clients = all_clients(bed)
        root = bed.site(1).endpoint()
        value = orders.order(1)
        for writer in clients:
            for language in orders.LANGUAGES:
                topic = orders.topic(writer.name, language)
                endpoint = root._replace(url=f"{root.url}/contexts/.{topic.name}")
                encoded = writer.encode(endpoint, topic, value)
                # The customer's schema has the first id.
                assert encoded.schema_id == 2, topic.name
                for reader in clients:
                    assert reader.decode(endpoint, topic, encoded) == value, (reader.name, topic.name)


def test_tables_and_searches_decode_without_a_setting():
    with Testbed() as bed:
        store = Directory(bed.directory)
        site = bed.site(3, store.settings())
        exchange = Exchange([Python()]).create_topics(site)
        exchange.write(site)
        for topic in exchange.written:
            site.klamm("table", "create", topic.name, "--flush", "1s")
        for topic, values in exchange.written.items():
            for value in values:
                condition = f'value.customer.name == "{value["customer"]["name"]}"'
                found = json.loads(site.klamm("search", topic.name, "--decode", "--filter", condition))
                assert {name: found[name] for name in value} == value, found
            site.wait_for_rows(topic.name, len(values))
            rows = Duck(site, store, topic.name).rows("SELECT id, customer.name, tags, note FROM {table} ORDER BY id")
            expected = [(value["id"], value["customer"]["name"], value["tags"], value["note"]) for value in values]
            assert rows == expected, (topic.name, rows)
