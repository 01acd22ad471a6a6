"""The procedures of a site's later years: a new database, broker or server."""

import shutil
import tempfile

from tests.server.pages import Passage
from tests.server.procedures import Operator


def _copy_to_postgres(operator: Operator) -> Passage:
    server, steps = operator.server, operator.page("move-to-postgresql").section("Steps")
    operator.create_postgres_database()
    assert "Stop all processes" in server.attempt(*steps.step(3).lines()).stdout
    server.run(*steps.step(2).lines(), *steps.step(3).lines())
    assert server.attempt("pmp run").returncode == 78, "A process started on the old file."
    operator.switch_database()
    server.run(steps.step(4).inline("pmp prove"))
    return steps


def move_and_go_back(operator: Operator) -> None:
    _copy_to_postgres(operator)
    section = operator.page("move-to-postgresql").section("Go back")
    operator.switch_database()
    operator.server.run(*section.lines(), "rm /var/lib/pmp/before-move.db")
    operator.server.run(section.inline("dropdb"), "dropuser pmp", user="postgres")


def move_to_postgres(operator: Operator) -> None:
    steps = _copy_to_postgres(operator)
    operator.server.run(steps.step(5).inline("systemctl"))
    operator.restore()


def replace_broker(operator: Operator) -> None:
    """Lose RabbitMQ's data after changes to the logins that its exported definitions lack."""
    server, pharmacies, steps = operator.server, operator.pharmacies, operator.page("rebuild").section("Steps")
    pharmacies.add("closed")
    operator.back_up_settings()
    operator.back_up()
    void_passwords = {"main-street": pharmacies.passwords["main-street"], "closed": pharmacies.passwords.pop("closed")}
    server.run("pmp publishers remove closed --why Closed")
    pharmacies.change_password("main-street")
    pharmacies.add("opened")

    server.run(*steps.step(1).lines())
    server.run("systemctl stop rabbitmq-server", "rm -r /var/lib/rabbitmq/mnesia", "systemctl start rabbitmq-server")
    server.run(*steps.step(3).lines())
    examined = server.attempt("pmp doctor")
    assert (examined.returncode, "opened" in examined.stdout) == (1, True), f"A login is missing:\n{examined.stdout}"
    sync, doctor = steps.step(5).lines()
    assert {"closed", "main-street", "opened"} <= set(server.run(sync).split())
    server.run(doctor, steps.step(6).inline("systemctl"))
    _begin_new_journal(operator, steps)
    pharmacies.report()
    assert not any(pharmacies.can_upload(name, password) for name, password in void_passwords.items())


def rebuild_server(operator: Operator) -> None:
    """Lose the whole server, except for its backups."""
    server, steps = operator.server, operator.page("rebuild").section("Steps")
    operator.back_up_settings()
    operator.back_up()
    with tempfile.TemporaryDirectory() as elsewhere:
        settings = shutil.copy(server.folder / "var/backups/pmp-server.tar.gz", elsewhere)
        database = shutil.copy(server.folder / operator.backup[1:], elsewhere)
        server.power_off()
        server.set_up()
        operator.unpack_and_install(operator.archive)
        shutil.copy(settings, server.folder / "root")
        shutil.copy(database, server.folder / operator.backup[1:])
    owner = "postgres" if operator.has_postgres else "pmp"
    server.run(f"chown {owner} {operator.backup}", *steps.step(2).lines())
    if operator.has_postgres:
        operator.create_postgres_database()
    operator.load_backup()
    server.run(*steps.step(3).lines())
    recovery = server.attempt(steps.step(4).inline("pmp recover"))
    assert (recovery.returncode, "does not go back" in recovery.stdout) == (1, True), recovery.stdout
    server.run(steps.step(4).inline("pmp recover --checked"), *steps.step(5).lines(), *steps.step(6).lines())
    server.run(*operator.page("backup").section("Restore").step(6).lines())
    _begin_new_journal(operator, steps)
    operator.pharmacies.report()


def _begin_new_journal(operator: Operator, steps: Passage) -> None:
    prove = steps.step(7).inline("pmp prove")
    before = operator.server.attempt(prove)
    assert (before.returncode, "is missing change records" in before.stdout) == (1, True), before.stdout
    operator.back_up()
    operator.server.run(prove)
