"""While records arrive and brokers are killed, pyiceberg, DuckDB and Spark change a table in a seeded order, between
merges and erasures. Four engines find the rows of a model, and no file has an erased value.

`SEED` chooses another order."""

import os
import random

from bed import lake
from bed import table_changes as changes
from bed.shared_table import SharedTable


def test_rows_stay_correct_while_engines_change_the_table(world):
    seed = int(os.environ.get("SEED", "1"))
    chance = random.Random(seed)
    # DataFusion cannot read deletion vectors.
    in_format_3 = [changes.spark_upgrades, changes.spark_deletes, changes.klamm_merges, changes.klamm_erases]
    with SharedTable(world, **lake.SMALL_FILES) as table:
        changes.run(table, chance, [*changes.shuffled(chance), changes.klamm_adds_buckets, changes.klamm_erases])
        changes.run(table, chance, [*in_format_3, changes.klamm_rebuilds], ["DuckDB", "Spark"])
        assert "spare" not in table.pyiceberg().schema().column_names
        table.cluster.klamm("archive", "verify", "orders")
    return f"{len(table.model)} rows as in the model, with the seed {seed}"
