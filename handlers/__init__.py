"""Handle messages, and run the scheduled functions of the rules. Each feature has its own folder.

A citation such as "rule 82" refers to the numbered business rules in docs/rules.md.
"""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases
