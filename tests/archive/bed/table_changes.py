"""The changes that engines and brokers make to a `SharedTable`. Each also changes the model."""

import dataclasses
import re
import time

import pyarrow
import pyarrow.parquet

from harness.store import BUCKET
from runner.programs import eventually

from . import traces
from .shared_table import NAME, PARTITIONS, TODAY, TOPIC, Row, email, key

ENGINES = ["DuckDB", "DataFusion", "pyiceberg", "Spark"]
# How engines say that another commit was first.
CONFLICT = re.compile(r"CommitFailed|ValidationException|Conflict_409|concurrent change")


def run(table, chance, changes, engines=tuple(ENGINES)):
    """Makes the changes, and kills a broker before every third. Two engines compare the rows after each."""
    table.settle()
    for change in changes:
        if chance.randrange(3) == 0:
            broker = chance.choice(table.cluster.brokers)
            broker.kill()
            broker.start()
        try:
            change(table, chance)
            table.compare(chance, chance.sample(engines, 2))
        except Exception as error:
            error.add_note(f"at {change.__name__} of: {' '.join(it.__name__ for it in changes)}")
            raise
    table.compare(chance, engines)


def repeat(commit):
    """Repeats a change that has failed because of a merge or new rows, as the manual tells users to."""
    deadline = time.monotonic() + 240
    while True:
        try:
            return commit()
        except Exception as error:
            if not CONFLICT.search(repr(error)) or time.monotonic() > deadline:
                raise


def spark(table, statement):
    return repeat(lambda: table.spark.rows(statement))


def procedure(table, name, arguments=""):
    spark(table, f"CALL remote.system.{name}(table => 'lake.{TOPIC}'{arguments})")


def set_mode(table, mode):
    modes = f"'write.delete.mode' = '{mode}', 'write.update.mode' = '{mode}'"
    spark(table, f"ALTER TABLE {NAME} SET TBLPROPERTIES ({modes})")


def deleted(table, chance):
    """Deletes some rows from the model, and returns the condition for them."""
    numbers = chance.sample(list(table.model), 5)
    for number in numbers:
        del table.model[number]
    return f"id IN {tuple(numbers)}"


def updated(table, chance):
    """Updates some rows of the model, and returns the statement for that."""
    numbers = chance.sample(list(table.model), 5)
    for number in numbers:
        table.model[number] = dataclasses.replace(table.model[number], amount=1000)
    return f"UPDATE {NAME} SET amount = 1000 WHERE id IN {tuple(numbers)}"


def pyiceberg_deletes(table, chance):
    condition = deleted(table, chance)
    set_mode(table, "copy-on-write")
    repeat(lambda: table.pyiceberg().delete(condition))


def pyiceberg_adds_file(table, _chance):
    """The file has no field ids and no offsets, like one of Firehose."""

    def make_optional():
        with table.pyiceberg().update_schema() as change:
            for column in table.pyiceberg().schema().fields:
                change.make_column_optional(column.name)

    repeat(make_optional)
    number = min(0, *table.model) - 1
    table.model[number] = Row("tenant-1", 99, TODAY)
    row = dataclasses.asdict(table.model[number]) | {"id": number, "email": email(number), "kafka_key": key(number)}
    uri = f"{table.pyiceberg().location()}/data/imported{number}.parquet"
    with table.pyiceberg().io.new_output(uri).create() as output:
        pyarrow.parquet.write_table(pyarrow.Table.from_pylist([row]), output)
    repeat(lambda: table.pyiceberg().add_files([uri]))


def duckdb_deletes(table, chance):
    condition = deleted(table, chance)
    set_mode(table, "merge-on-read")
    repeat(lambda: table.duckdb.ask(f"DELETE FROM {NAME} WHERE {condition}"))


def duckdb_updates(table, chance):
    statement = updated(table, chance)
    set_mode(table, "merge-on-read")
    repeat(lambda: table.duckdb.ask(statement))


def spark_deletes(table, chance):
    set_mode(table, "merge-on-read")
    spark(table, f"DELETE FROM {NAME} WHERE {deleted(table, chance)}")


def spark_updates(table, chance):
    set_mode(table, chance.choice(["merge-on-read", "copy-on-write"]))
    spark(table, updated(table, chance))


def spark_rewrites(table, _chance):
    procedure(table, "rewrite_data_files", f", where => 'dt = \"{TODAY}\"', options => map('rewrite-all', 'true')")
    procedure(table, "rewrite_manifests")


def spark_changes_columns(table, _chance):
    spark(table, f"ALTER TABLE {NAME} DROP COLUMN spare")
    spark(table, f"ALTER TABLE {NAME} RENAME COLUMN noise TO renamed")
    spark(table, f"ALTER TABLE {NAME} ADD COLUMN price decimal(9, 2)")


def spark_changes_partitioning(table, _chance):
    spark(table, f"ALTER TABLE {NAME} ADD PARTITION FIELD truncate(500, amount)")


def spark_expires(table, _chance):
    procedure(table, "expire_snapshots", ", older_than => TIMESTAMP '2100-01-01', clean_expired_metadata => true")


def spark_rolls_back(table, _chance):
    """The rows that arrive between the mistake and its rollback have to stay."""
    before = table.pyiceberg().current_snapshot().snapshot_id
    set_mode(table, "merge-on-read")
    spark(table, f"DELETE FROM {NAME} WHERE id < 100")
    table.send(30)
    table.settle()
    procedure(table, "rollback_to_snapshot", f", snapshot_id => {before}")
    table.send(30)


def spark_upgrades(table, _chance):
    """From now on, Spark's deletes are deletion vectors."""
    spark(table, f"ALTER TABLE {NAME} SET TBLPROPERTIES ('format-version' = '3')")


def klamm_partitions_by_tenant(table, _chance):
    succeed(table, "config", "set", "topic", TOPIC, "klamm.table.partition.by=tenant")


def klamm_adds_buckets(table, _chance):
    """pyiceberg cannot add files to such a table."""
    succeed(table, "config", "set", "topic", TOPIC, "klamm.table.partition.by=tenant, bucket(2, kafka_key)")
    table.send(300)


def clocks_go_wild(table, _chance):
    table.send(600, has_wild_clock=True)


def klamm_merges(table, _chance):
    since = table.pyiceberg().last_sequence_number

    def has_merged():
        table.send(60, noise_bytes=10_000)
        table.settle()
        later = [it for it in table.pyiceberg().snapshots() if it.sequence_number > since]
        return any(it.summary.operation.value == "replace" for it in later)

    eventually("the brokers merge files", has_merged, 300)


def klamm_erases(table, chance):
    """The lowest ids are bounds of their files."""
    of_records = sorted(number for number in table.model if number >= 0)
    by_key = {min(table.model), of_records[0]}
    # A row that an engine has deleted may still be in files.
    by_key |= set(sorted(set(range(table.settled)) - set(table.model) - table.erased)[:1])
    by_offset = chance.choice(of_records)
    keys = [word for number in by_key for word in ["--key", key(number)]]
    offsets = f"{by_offset % PARTITIONS},{by_offset // PARTITIONS}\n"
    disks = [broker.directory for broker in table.cluster.brokers]
    assert traces.files_with([email(by_offset)], table.store.directory)
    succeed(table, "erase", TOPIC, *keys, "--offsets", "-", "--yes", stdin=offsets)

    table.erased |= by_key | {by_offset}
    table.model = {number: row for number, row in table.model.items() if number not in table.erased}
    texts = [text(number) for number in table.erased for text in [email, key]]
    left = traces.files_with(texts, table.store.directory)
    assert not left, f"{left} have erased values"
    eventually("the deleted segments are gone", lambda: not traces.files_with(texts, *disks))


def klamm_rebuilds(table, _chance):
    succeed(table, "table", "rebuild", TOPIC, "--yes")
    table.model |= {number: table.original[number] for number in set(range(table.settled)) - table.erased}


def succeed(table, *words, **options):
    """Repeats a command, which may fail while leaders change after a kill."""
    table.cluster.klamm("cluster", "health", "--wait", "120s")
    first = table.cluster.try_klamm(*words, **options)
    if first.returncode != 0:
        # Engines leave files behind when their commits fail. None of them is running now.
        for orphan in re.findall(r"may belong to a running job.* key=(\S+)", first.stderr):
            table.store.client.delete_object(Bucket=BUCKET, Key=f"klamm/{orphan}")
        table.cluster.klamm(*words, **options)


def shuffled(chance):
    """DuckDB 1.5 cannot delete from a table with several partition specs, so those come after its changes."""
    first = [duckdb_deletes, duckdb_updates]
    second = [spark_changes_partitioning, klamm_partitions_by_tenant, clocks_go_wild]
    changes = chance.sample(first, len(first)) + chance.sample(second, len(second))
    of_pyiceberg = [pyiceberg_deletes, pyiceberg_adds_file]
    of_spark = [spark_deletes, spark_updates, spark_rewrites, spark_changes_columns, spark_expires, spark_rolls_back]
    for change in [*of_pyiceberg, *of_spark, klamm_merges, klamm_merges, klamm_erases]:
        changes.insert(chance.randint(0, len(changes)), change)
    return changes
