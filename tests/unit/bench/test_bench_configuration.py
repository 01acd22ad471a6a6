"""The benchmarks run with the features of the installed settings file."""

from pathlib import Path

from bench.configuration import build_installed_variables, read_programme
from handlers.program.policy import Policy
from workers.settings import load_settings

PROJECT = Path(__file__).resolve().parents[3]


def test_the_variables_turn_on_the_features_and_the_example_thresholds(monkeypatch):
    for name, value in build_installed_variables(PROJECT).items():
        monkeypatch.setenv(name, value)
    policy = load_settings().programme

    assert policy == Policy.model_validate(read_programme(PROJECT))
    assert policy.merge_same_patients
    assert policy.alert_opioid_with_benzodiazepine
    assert all((policy.alert_daily_mme, policy.alert_prescribers, policy.alert_dispensers))
