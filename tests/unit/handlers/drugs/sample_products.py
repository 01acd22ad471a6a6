"""Products from an extract of the FDA's directory, and made-up ones."""

import csv
from pathlib import Path

from handlers.drugs.products import classify_product
from store.dispensing.drugs import Composition, Drug

LINES = Path(__file__).with_name("fda_products.tsv").read_text("utf-8").splitlines()
ROWS = {row["PRODUCTNDC"]: row for row in csv.DictReader(LINES, delimiter="\t", quoting=csv.QUOTE_NONE)}


def judged(ndc, **changes):
    return classify_product(ndc, ROWS[ndc] | changes)


def entry(ingredient="", strength="", form="", schedule="", drug_class="", name="Made-up"):
    return Drug("999010001", name, schedule, drug_class, "over_48_hours", True, Composition(ingredient, strength, form))
