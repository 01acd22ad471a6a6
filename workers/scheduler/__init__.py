"""Run sweeps and the treatments projection."""
