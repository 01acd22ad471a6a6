"""Import what the processes of ``forked`` need. Only the process from which they are copied imports this module."""

import gc
import sys
from importlib import import_module

if sys.pycache_prefix:  # See tests/conftest.py. This process has inherited the option -B.
    sys.dont_write_bytecode = False
gc.disable()
import_module("tests.fault.struck")
import_module("tests.fault.mishaps.clock")
for place, _ in import_module("frontends.cli.commands").COMMANDS.values():
    import_module(f"frontends.cli.{place.partition(':')[0]}")
import_module("handlers.registry").handlers()
for engine in ("sqlite", "postgres"):
    import_module("store.statements").statements(engine)
import_module("store.operations.effects").list_permanent_inserts()
import_module("store.engines.reading")._list_writing_statements()
import_module("handlers.sweeps").sweeps()
import_module("handlers.program.roles").standard_roles()
import_module("handlers.program.policy").Policy().holidays.get("2026-01-01")
import_module("tests.helpers.compiled_templates").share_compiled_templates()
import_module("tests.helpers.compiled_templates").share_email_catalog()
# Each start of a site checks the layouts of the emails.
import_module("tests.helpers.people").example_renderer().check()
gc.freeze()  # A collection would copy every page of memory.
gc.enable()
