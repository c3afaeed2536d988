"""With the default sizes, engines and erasures change a merged file of full size, and four engines find the rows of a
model."""

import random

from bed import table_changes as changes
from bed.shared_table import SharedTable
from runner.programs import eventually

MEBIBYTES_MIN = 120


def test_engines_and_erasures_change_a_merged_file_of_full_size(world):
    table = SharedTable(world)

    def largest():
        return max(task.file.file_size_in_bytes for task in table.pyiceberg().scan().plan_files()) >> 20

    def has_full_file():
        table.send(2400, noise_bytes=10_000)
        table.settle()
        return largest() >= MEBIBYTES_MIN

    eventually("a merged file has the full size", has_full_file, 600)
    steps = [changes.duckdb_deletes, changes.spark_rolls_back, changes.klamm_erases, changes.duckdb_updates]
    with table:
        changes.run(table, random.Random(1), [*steps, changes.pyiceberg_deletes, changes.klamm_erases])
    return f"{len(table.model)} rows as in the model; the largest file has {largest()} MiB"
