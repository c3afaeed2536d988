"""The guide in docs/current-state.md works, and its table equals the one in PostgreSQL after random changes.

Brokers are killed during the changes. In the full form, the catalogue also loses responses."""

import datetime
import decimal
import re
import shlex
import time
from concurrent.futures import ThreadPoolExecutor

from bed import install, lake
from harness.process import free_port
from runner.programs import ROOT, environment, eventually

TOPIC = "shop.public.orders"
TABLE = "shop_public_orders_current"
KILL_PAUSE_SECONDS = 8

WORKER = """\
bootstrap.servers={brokers}
listeners=http://127.0.0.1:{port}
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
offset.storage.file.filename={directory}/offsets
plugin.discovery=service_load
producer.compression.type=zstd
producer.batch.size=262144
producer.linger.ms=50
"""

# One value in ten of `notes` is large enough to be stored outside its row, so updates of other columns leave it out.
MORE_COLUMNS = """
ALTER TABLE orders ADD ratio numeric, ADD day date, ADD paid timestamptz, ADD seen timestamp,
    ADD tags text[], ADD notes text;
ALTER TABLE orders ALTER notes SET STORAGE EXTERNAL;
ALTER TABLE orders REPLICA IDENTITY DEFAULT;
CREATE FUNCTION any_notes() RETURNS text
    RETURN repeat(md5(random()::text), CASE WHEN random() < 0.1 THEN 100 ELSE 1 END);
CREATE PROCEDURE change(changes int, keys int, moves_keys bool) LANGUAGE plpgsql AS $$
DECLARE
    key int;
    choice float;
BEGIN
    FOR number IN 1..changes LOOP
        key := 10 + random() * keys;
        choice := random();
        IF NOT EXISTS (SELECT FROM orders WHERE id = key) THEN
            INSERT INTO orders VALUES (key, nullif('c' || number % 9, 'c0'), choice * 2000 - 1000,
                round(choice::numeric, number % 7), '1960-01-01'::date + number % 30000, now(), clock_timestamp(),
                ARRAY['a', 'ü' || number], any_notes());
        ELSIF choice < 0.15 THEN
            DELETE FROM orders WHERE id = key;
        ELSIF choice < 0.25 AND moves_keys AND NOT EXISTS (SELECT FROM orders WHERE id = key + 1) THEN
            UPDATE orders SET id = key + 1 WHERE id = key;
        ELSIF choice < 0.4 THEN
            UPDATE orders SET notes = any_notes(), customer = NULL WHERE id = key;
        ELSE
            UPDATE orders SET price = price + 0.01, seen = clock_timestamp() WHERE id = key;
        END IF;
        IF random() < 0.1 THEN
            COMMIT;
        END IF;
    END LOOP;
END $$;
"""

# How to read a column from PostgreSQL's JSON, in which the query has made text of the decimals.
COLUMNS = {
    "id": int,
    "customer": str,
    "price": decimal.Decimal,
    "ratio": str,
    "day": datetime.date.fromisoformat,
    "paid": datetime.datetime.fromisoformat,
    "seen": datetime.datetime.fromisoformat,
    "tags": list,
    "notes": str,
}
IN_POSTGRES = """
SELECT id, customer, price::text, trim_scale(ratio)::text AS ratio, day, paid, seen::timestamptz, tags, notes
FROM orders ORDER BY id
"""


def test_the_current_table_equals_the_table_in_postgresql(world):
    store = world.bucket()
    catalog = world.either(lambda _: None, world.rest_catalog)(store)
    cluster = world.cluster(store, size=3, **(catalog.settings() if catalog else {}))
    postgres = world.postgres()
    duckdb = world.duckdb(cluster, store, TOPIC)
    follow_guide(world, cluster, postgres, duckdb, ["--catalog", "rest:lake"] if catalog else [])

    changes = world.either(20_000, 1_000_000)
    postgres.run(MORE_COLUMNS)
    if catalog:
        catalog.lose_responses(0.2)
    with ThreadPoolExecutor() as pool:
        changing = pool.submit(change_at_random, postgres, changes)
        kills = kill_brokers(cluster, lambda: changing.done() and has_last_change(duckdb), changing)
    assert not catalog or catalog.lose_responses(0)

    expected = [convert(row) for row in postgres.rows(IN_POSTGRES)]
    query = f"SELECT {', '.join(COLUMNS)} FROM {TABLE} ORDER BY id"
    cluster.wait_until_caught_up(TOPIC)
    try:
        eventually("the tables are equal", lambda: duckdb.ask(query) == expected, 600)
    finally:
        assert_equal(duckdb.ask(query), expected, "DuckDB")
    scanned = lake.served(cluster, store).load_table(f"klamm.{TABLE}").scan(selected_fields=tuple(COLUMNS)).to_arrow()
    found = sorted(tuple(row[column] for column in COLUMNS) for row in scanned.to_pylist())
    assert_equal(found, expected, "pyiceberg")
    assert duckdb.ask(f"SELECT count(cdc_copied) > 0, count(cdc_unchanged) FROM {TABLE}") == [(True, 0)]
    assert duckdb.one("SELECT count(*) FROM {table}", errors=True) == (0,)
    cluster.klamm("archive", "verify", TOPIC)

    postgres.run("TRUNCATE orders")
    lake.wait_for_trouble(cluster, TOPIC, "truncate")
    return f"{len(expected)} rows after {changes} changes and {kills} kills"


def follow_guide(world, cluster, postgres, duckdb, more_options):
    guide = (ROOT / "docs/current-state.md").read_text()
    statements, connector, commands, query = re.findall(r"```\w+\n(.*?)```", guide, re.DOTALL)[:4]
    postgres.run(statements)
    start_connector(world, cluster, connector + postgres.connector_settings())

    def has_snapshot():
        return (
            cluster.try_klamm("consume", TOPIC, "--from", "earliest", "--count", 2, "--timeout", "2s").stdout.count(
                "\n"
            )
            == 2
        )

    eventually("Debezium has sent its snapshot", has_snapshot, 300)
    create, define = (shlex.split(line.split(" > ")[0])[1:] for line in commands.splitlines())
    cluster.klamm(*create, *more_options)
    wait_for_current_rows(cluster, 2)
    duckdb.ask(cluster.klamm(*define))
    assert duckdb.ask(query) == [(1, "ada", decimal.Decimal("19.99")), (2, None, decimal.Decimal("5.00"))]


def start_connector(world, cluster, settings):
    worker = world.directory / "worker.properties"
    worker.write_text(WORKER.format(brokers=cluster.addresses, port=free_port(), directory=world.directory))
    connector = world.directory / "connector.properties"
    connector.write_text(settings)
    words = ["java", "-Xmx1G", "-cp", install.jars("debezium"), "org.apache.kafka.connect.cli.ConnectStandalone"]
    world.program([*words, worker, connector], "connect.log", env=environment())


def wait_for_current_rows(cluster, count):
    lake.wait_for_trouble(cluster, TOPIC, f"current table of {TOPIC}: {count} rows")


def change_at_random(postgres, changes):
    """A wider key has other bytes, so it moves to another partition. Changed keys need the whole old row."""
    keys = changes // 10
    postgres.run(f"CALL change({changes * 3 // 8}, {keys}, false)")
    postgres.run("ALTER TABLE orders ALTER id TYPE bigint")
    postgres.run(f"CALL change({changes * 3 // 8}, {keys}, false)")
    # Only half of the keys change now, so that the others keep the values that were copied.
    postgres.run("ALTER TABLE orders REPLICA IDENTITY FULL")
    postgres.run(f"CALL change({changes // 4}, {keys // 2}, true)")
    postgres.run("DELETE FROM orders WHERE id = 1")


def has_last_change(duckdb):
    return duckdb.ask(f"SELECT count(*) FROM {TABLE} WHERE id = 1") == [(0,)]


def kill_brokers(cluster, is_done, changing):
    """Kills the broker that maintains the current table again and again. Returns how often."""
    kills = 0
    while kills < 3 or not is_done():
        if changing.done():
            changing.result()
        time.sleep(KILL_PAUSE_SECONDS + kills)
        broker = cluster.leader(TOPIC)
        broker.kill()
        kills += 1
        cluster.leader(TOPIC, other_than=broker)
        broker.start()
        cluster.klamm("cluster", "health", "--wait", "120s")
    return kills


def convert(row):
    return tuple(None if row[name] is None else read(row[name]) for name, read in COLUMNS.items())


def assert_equal(found, expected, reader):
    assert len(found) == len(expected), f"{reader} finds {len(found)} rows instead of {len(expected)}"
    for row, expected_row in zip(found, expected, strict=True):
        assert row == expected_row, f"{reader} finds {row} instead of {expected_row}"
