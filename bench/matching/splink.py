"""Score pairs of records with Splink: ``python -m bench.matching.splink FOLDER RECORDS SCORES``.

``bench.matching`` starts this in the environment that has Splink. The model is trained on the labels of the tuning half.
"""

import sys
import time
from pathlib import Path
from typing import Final

import duckdb
import splink.comparison_library as compare
from splink import DuckDBAPI, Linker, SettingsCreator, block_on

from bench.matching.people import SEED, Record, write

_BITS_MIN: Final = 0
_GUARD: Final = "gamma_first_name >= 1 AND gamma_born_on >= 3"
"""The first names have a Jaro-Winkler similarity of 0.7, and the birth dates differ by a slip or a month at most."""
_COMPARISONS: Final = (
    compare.NameComparison("last_name"),
    compare.NameComparison("first_name"),
    compare.DateOfBirthComparison("born_on", input_is_string=True),
    compare.ExactMatch("gender"),
    compare.ExactMatch("middle_name"),
    compare.ExactMatch("zip").configure(term_frequency_adjustments=True),
    compare.JaroWinklerAtThresholds("street"),
    compare.DamerauLevenshteinAtThresholds("phone", 1),
    compare.DamerauLevenshteinAtThresholds("number", 1),
)
_BLOCKS: Final = (("born_on",), ("last_name", "first_name"), ("last_name", "zip"), ("phone",), ("number",))


def _read(file: Path, names: tuple[str, ...]) -> str:
    return f"read_csv('{file}', header = false, all_varchar = true, names = {[*names]})"


def main(folder: Path, records: Path, scores: Path) -> None:
    connection = duckdb.connect(config={"threads": 1})
    for table, file in (("tuning", folder / "tuning.csv"), ("scene", records)):
        source = _read(file, Record._fields)
        connection.sql(f"CREATE TABLE {table} AS SELECT * REPLACE (nullif(gender, 'U') AS gender) FROM {source}")
    source = _read(folder / "strangers.csv", ("last_name", "first_name", "born_on", "gender", "zip"))
    connection.sql(f"CREATE TABLE state AS FROM {source} UNION ALL BY NAME FROM scene WHERE household <> 'stranger'")
    ((patients,),) = connection.sql("SELECT count(*) FROM state").fetchall()
    settings = SettingsCreator(
        link_type="dedupe_only",
        unique_id_column_name="id",
        comparisons=[*_COMPARISONS],
        probability_two_random_records_match=1 / patients,
        blocking_rules_to_generate_predictions=[block_on(*columns) for columns in _BLOCKS],
    )
    trained = Linker(DuckDBAPI(connection).register("tuning"), settings, log_level="ERROR")
    trained.training.estimate_u_using_random_sampling(max_pairs=1e6, seed=SEED)
    trained.training.estimate_m_from_label_column("person")
    api = DuckDBAPI(connection)
    linker = Linker(api.register("scene"), trained.misc.save_model_to_json(), log_level="ERROR")
    for column in ("last_name", "first_name", "zip"):  # as frequent as in the whole state, not as in the stored part
        shares = f"SELECT {column}, count(*) / {patients} AS tf_{column} FROM state GROUP BY 1"
        connection.sql(f"CREATE TABLE {column}_shares AS {shares}")
        linker.table_management.register_term_frequency_lookup(api.register(f"{column}_shares"), column)
    began = time.process_time()
    pairs = linker.inference.predict().as_duckdbpyrelation()
    print(f"| Splink: µs CPU for a pair | {(time.process_time() - began) / len(pairs) * 1e6:.1f} | |")
    write(
        scores,
        pairs.filter(f"match_weight >= {_BITS_MIN}")
        .select(f"id_l, id_r, match_weight, ({_GUARD})::INTEGER")
        .fetchall(),
    )


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
