"""The operators' procedures, on a Debian server that is booted with systemd-nspawn."""
