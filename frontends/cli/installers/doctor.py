"""`pmp doctor`: check the settings and RabbitMQ, and list the problems."""

from collections.abc import Sequence

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, load_site_settings, require_broker_url
from frontends.cli.output import print_json, print_line, print_wrapped
from frontends.command_support.terminal import print_stderr
from messages.errors import PmpError
from store.contract import is_postgres
from workers.broker.findings import Finding, finding, remedy, worst_first
from workers.factory import open_store
from workers.operator_tools.site_checks import examine_broker, examine_configuration
from workers.settings import Settings
from workers.settings.overrides import list_overridden_settings
from workers.startup.email_check import build_checked_renderer


async def doctor(*, json: AsJson = False) -> int:
    """Check the settings, the roles, RabbitMQ and the senders' logins, and list any problems in order of severity.

    It also reports a database that needs `pmp recover`.

    Exit code 1: a problem must be corrected. Exit code 78: emails cannot be rendered, as with an invalid template.
    """
    settings = load_site_settings()
    build_checked_renderer(settings)  # This raises an error if emails cannot be rendered.
    findings = await _collect_findings(settings)
    if json:
        print_json(findings)
    else:
        _print_findings(findings)
    return EXIT_FAILURE if any(result.severity in ("loses_messages", "fault") for result in findings) else EXIT_OK


async def _collect_findings(settings: Settings) -> Sequence[Finding]:
    """Return all findings, worst first. If RabbitMQ cannot be examined, print the others, and raise its error."""
    from frontends.cli.installers._recovery_check import examine_recovery  # noqa: PLC0415 - it loads slowly

    findings = await examine_configuration(settings)
    findings += await examine_views(settings)
    findings += [finding("settings.overridden", "settings", warning=text) for text in list_overridden_settings()]
    try:
        require_broker_url(settings)
        findings += await examine_broker(settings)
        has_database_problem = any(result.subject == "database" for result in findings)
        if not has_database_problem:  # Otherwise the journal may be another site's.
            findings += await examine_recovery(settings)
    except PmpError:
        for result in findings:
            print_stderr(result.sentence)
        raise
    return worst_first(findings)


def _print_findings(findings: Sequence[Finding]) -> None:
    problems = [result for result in findings if result.severity != "good"]
    for problem in problems:
        print_line(f"{problem.severity.replace('_', ' ').upper()}  {problem.subject} ({problem.id})")
        print_wrapped(problem.sentence, indent="    ")
    if advice := remedy(findings):
        print_wrapped(advice)
    passed = len(findings) - len(problems)
    print_line(f"{passed} checks passed, {len(problems)} failed." if problems else f"All {passed} checks passed.")


async def examine_views(settings: Settings) -> list[Finding]:
    """Return a finding for each hidden view."""
    if not is_postgres(settings.store.get_secret_value()):
        return []
    from store.engines.postgres import PostgresStore  # noqa: PLC0415 - a site on SQLite never loads the driver

    try:
        async with open_store(settings) as store:
            assert isinstance(store, PostgresStore)
            return [finding(f"{view}.hidden", view) for view in sorted(await store.find_hidden_views())]
    except PmpError, OSError:  # The other checks of the database report this.
        return []
