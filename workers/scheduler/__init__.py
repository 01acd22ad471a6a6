"""Run the scheduled jobs (sweeps), the nightly integrity check and the treatments projection."""
