"""Keep the tests of the front ends as quick as those of the workers."""

from tests.unit.workers.conftest import _copied_tables, _patient_health_endpoints

__all__ = ["_copied_tables", "_patient_health_endpoints"]
