"""Rule 21: the command tells the workers about the rows of a license list that it rejects for their status."""

from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from handlers.digest import DigestContext, sections_by_key
from messages.import_ import ImportAccounts, ImportedAccount
from tests.correction.site import open_site
from tests.helpers.vendor import account, spreadsheet


async def test_only_active_users_rows_with_an_unknown_status_become_tasks(store_url, tmp_path):
    statuses = {"KIM": "PERMANENTLY\nREVOKED", "LEE": "", "GONE": "PENDING", "NOBODY": "PENDING", "?": "PENDING"}
    rows = [{"csp_number": f"CSP.{name}", "status": status, "expires_on": ""} for name, status in statuses.items()]
    rows += [{"csp_number": f"CSP.{number}", "status": "ACTIVE", "expires_on": ""} for number in range(1, 9)]
    rows.append({"csp_number": "CSP.SAM", "status": "ACTIVE", "expires_on": "soon"})
    users = [*map(account, ("KIM", "LEE", "SAM")), account("GONE", state="deactivated")]
    async with open_site(store_url, tmp_path) as site:
        await site.send(ImportAccounts(rows=tuple(ImportedAccount.model_validate(one, strict=False) for one in users)))
        options = Options(why="Weekly license list", json=True)
        output = await site.run_import(
            commands.licenses,
            spreadsheet(tmp_path / "list.csv", [row | {"name": "Pat Willow"} for row in rows]),
            options=options,
        )
        find = sections_by_key()["unverified-registrations"].find
        tasks = await site.store.read(
            lambda tx: find(DigestContext(tx=tx, programme=site.programme, now=site.clock.now))
        )
    assert output["exit_code"] == 1
    assert tasks.rows == (
        "KIM: has the unknown status “PERMANENTLY REVOKED” on a license list",
        "LEE: has no status on a license list",
    )
