"""Prometheus rules and the Grafana dashboard name only metrics that exist. A mistyped name would be silent for ever."""

import json
import re
from pathlib import Path

import pytest
from prometheus_client import REGISTRY, Gauge

from workers.infrastructure import metrics
from workers.monitoring import health

ROOT = Path(__file__).parents[3]
MODULES = (metrics, health)
"""They make all metrics when they are imported."""
NAME = re.compile(r"\bpmp_\w+")


def known_metrics() -> set[str]:
    """Every name under which a process of ours reports a number."""
    return {name for name in REGISTRY._names_to_collectors if name.startswith("pmp_")}


def expressions() -> dict[str, list[str]]:
    """The queries of both files."""
    rules = (ROOT / "deploy/prometheus/rules.yml").read_text()
    panels = json.loads((ROOT / "deploy/grafana/pmp.json").read_text())["panels"]
    return {
        "prometheus": re.findall(r"^ +expr: (.+)$", rules, re.MULTILINE),
        "grafana": [target["expr"] for panel in panels for target in panel["targets"]],
    }


@pytest.mark.parametrize("file", ["prometheus", "grafana"])
def test_only_metrics_that_exist_are_named(file: str) -> None:
    """In every expression."""
    named = {name for expression in expressions()[file] for name in NAME.findall(expression)}
    assert named
    assert named <= known_metrics()


def test_a_table_of_the_dashboard_shows_the_present_and_not_the_whole_period():
    panels = json.loads((ROOT / "deploy/grafana/pmp.json").read_text())["panels"]
    targets = [target for panel in panels if panel["type"] == "table" for target in panel["targets"]]
    assert {(target.get("instant"), target.get("format")) for target in targets} == {(True, "table")}


@pytest.mark.parametrize("file", ["prometheus", "grafana"])
def test_what_every_web_process_reports_is_counted_once(file):
    gauges = [gauge._name for gauge in vars(health).values() if isinstance(gauge, Gauge)]
    queries = [query for query in expressions()[file] if set(NAME.findall(query)) & set(gauges)]
    assert queries
    combines_processes = re.compile(r"\(?max (by (?!.*instance)|without \(instance, pod\))|absent\((?!.*instance)")
    assert [query for query in queries if not combines_processes.match(query)] == []
