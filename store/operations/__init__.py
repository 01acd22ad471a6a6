"""The audit trail, the overview for operators, component failures, and the runs of scheduled jobs."""
