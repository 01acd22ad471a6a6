"""Check an answer against the extract of HL7's profiles."""

import tomllib
from functools import cache
from pathlib import Path

import fhirpathpy
from fhir.resources.R4B.parameters import Parameters
from fhirpathpy.models import models

PROFILES = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


def faults(answer):
    """Return the rules that the resources of an answer break. A library checks the types of the base standard."""
    Parameters.model_validate(answer)
    return {fault for resource in resources(answer) for fault in _faults(resource)}


def resources(part, kind=None):
    """Yield the resources in an answer, or those of one type."""
    if isinstance(part, dict) and "resourceType" in part and kind in (None, part["resourceType"]):
        yield part
    for inner in part.values() if isinstance(part, dict) else part if isinstance(part, list) else ():
        yield from resources(inner, kind)


def _faults(resource):
    kind = resource["resourceType"]
    profile = PROFILES[kind]
    for path in profile.get("required", ()):
        parents, _, name = f"$this.{path}".rpartition(".")
        if not _holds(resource, parents, f"{name}.exists()"):
            yield f"{kind}.{path}"
    yield from (f"{kind}.{name}" for name in profile.get("single", ()) if len(resource.get(name, ())) > 1)
    for key, elements, expression in (*profile.get("invariants", ()), *PROFILES["any"]["invariants"]):
        if not _holds(resource, elements, expression):
            yield f"{kind} {key}"


def _holds(resource, elements, expression):
    return _compiled(f"{resource['resourceType']}.select({elements}).all({expression})")(resource) == [True]


@cache
def _compiled(expression):
    return fhirpathpy.compile(expression, models["r4"])
