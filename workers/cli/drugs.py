"""`pmp drugs`: the table of monitored drugs (rule 44)."""

from __future__ import annotations

from collections.abc import Sequence
from io import StringIO
from pathlib import Path
from typing import Annotated

from cyclopts import App, Parameter

from handlers.dispensing.drugs import read_drugs
from handlers.dispensing.strengths import read_strengths, with_strengths
from messages.errors import Invalid, Permanent
from messages.identifiers import normalise_ndc
from store.contract import Transaction
from store.dispensing import drugs as store_drugs
from store.dispensing.drugs import Drug
from workers.cli.app import AsJson, DryRun, WrongUse, existing_store, site_settings
from workers.cli.files import read
from workers.cli.output import hint, print_json, print_list, say
from workers.factory import now

app = App(name="drugs", help="Load, list or look up the drugs that must be reported.")

_EXAMPLE = Path(__file__).with_name("example_drugs.csv")

Schedule = Annotated[str, Parameter(help="Only this schedule: II, III, IV or V.")]


@app.command
async def load(
    files: Annotated[list[Path] | None, Parameter(help="product.txt, then package.txt; or CSV files.")] = None,
    /,
    *,
    example: Annotated[bool, Parameter(negative="", help="Load made-up drugs, to try things out.")] = False,
    dry_run: DryRun = False,
    json: AsJson = False,
) -> None:
    """Load monitored drugs. A drug with the same NDC is replaced. No drug is removed.

    If a file has an error, nothing is loaded, and the line is named.

    Files of the FDA's NDC directory are read as they are: first product.txt,
    then package.txt. Only Schedules II to V, gabapentin, naloxone, insulin and
    glucagon are loaded.

    A CSV file has the header ndc,name,schedule,class,monitoring,for_animals.
    "monitoring" is over_48_hours or any_supply. "for_animals" is yes or no.
    An NDC without its last 2 digits means all packages of a product.

    It can have three more columns: ingredient,strength,form. Examples are
    oxycodone,10 mg,tablet and fentanyl,25 mcg/h,patch. Patients' histories show
    them, and the daily amount of opioids is computed from them.
    """
    chosen = [*([_EXAMPLE] if example else []), *(files or [])]
    if not chosen:
        raise WrongUse("Name a file, or use --example.")
    settings = site_settings()
    async with existing_store(settings) as store:
        known = {one.ndc: one for one in await store.read(_all)}
        entries = _read(chosen, known, settings.programme.ndc_digits)
        moment = now()
        if not dry_run:
            await store.write(lambda tx: store_drugs.put_all(tx, entries, now=moment))  # all or nothing
    if json:
        print_json({"loaded": 0 if dry_run else len(entries), "read": len(entries)})
    else:
        say(f"{len(entries)} monitored drugs {'would be ' if dry_run else ''}loaded.")


async def strengths(
    file: Annotated[Path, Parameter(help="A CSV file with the header ndc,ingredient,strength.")],
    /,
    *,
    json: AsJson = False,
) -> None:
    """Set the strengths of opioids that are loaded as drugs. If the file has an error, nothing changes.

    A strength is in milligrams, or for fentanyl_patch in micrograms an hour.
    An NDC without its last 2 digits means all packages of a product.

    Run it after `pmp drugs load`, which replaces the strengths of its drugs.
    The FDA's directory has the strengths already.
    """
    settings = site_settings()
    lines = StringIO(_text(read(file)).removeprefix("\ufeff"), newline="")
    given = read_strengths(lines, ndc_digits=settings.programme.ndc_digits)
    async with existing_store(settings) as store:
        drugs, unknown = with_strengths({one.ndc: one for one in await store.read(_all)}, given)
        moment = now()
        await store.write(lambda tx: store_drugs.put_all(tx, drugs, now=moment))
    if unknown:
        hint(
            f"warning: {len(unknown)} strengths are not stored, because their drugs are not loaded (the first is "
            f"{unknown[0]}). Run `pmp drugs load`, and then this command again."
        )
    if json:
        print_json({"loaded": len(given) - len(unknown), "not_loaded": unknown})
    else:
        say(f"{len(given) - len(unknown)} strengths are loaded.")


def _read(files: Sequence[Path], known: dict[str, Drug], ndc_digits: int) -> list[Drug]:
    found: dict[str, Drug] = {}
    for file in files:
        try:
            lines = StringIO(_text(read(file)), newline="")
            found |= {one.ndc: one for one in read_drugs(lines, known | found, ndc_digits=ndc_digits)}
        except Invalid as error:
            raise Permanent(f"{file.name}: {error.text}", field=error.field) from None
    return list(found.values())


def _text(content: bytes) -> str:
    """Return the text of a file: UTF-8, or Windows-1252, which the FDA uses for some names."""
    try:
        return content.decode("utf-8")
    except UnicodeDecodeError:
        return content.decode("cp1252", errors="replace")


async def _all(tx: Transaction, schedule: str = "") -> list[Drug]:
    return [one async for page in store_drugs.listed(tx, schedule=schedule) for one in page]


@app.command(name="list")
async def list_(*, schedule: Schedule = "", json: AsJson = False) -> None:
    """List the monitored drugs by NDC."""
    async with existing_store(site_settings()) as store:
        entries = await store.read(lambda tx: _all(tx, schedule))
    print_list(
        "Monitored drugs",
        entries,
        {
            "ndc": "ndc",
            "name": "name",
            "schedule": "schedule",
            "class": "drug_class",
            "reported": lambda drug: drug.monitoring.replace("_", " "),
            "animals": lambda drug: "yes" if drug.for_animals else "no",
        },
        json=json,
        empty="none. Load them with `pmp drugs load FILE`.",
    )


@app.command
async def show(ndc: Annotated[str, Parameter(help="With or without hyphens.")], /, *, json: AsJson = False) -> None:
    """Show how one drug is monitored.

    Exit code 1: it is not monitored.
    """
    settings = site_settings()
    digits = settings.programme.ndc_digits
    normal = normalise_ndc(ndc, digits)
    if normal is None:
        raise WrongUse(f"An NDC has {digits} digits, or three groups with hyphens.")
    async with existing_store(settings) as store:
        known = await store.read(lambda tx: store_drugs.by_ndc(tx, [normal]))
    drug = (known or {}).get(normal)
    if drug is None:
        raise Permanent(f"{normal} is not in the table of monitored drugs.")
    if json:
        print_json(drug)
        return
    say(f"{normal}: {drug.name}, {f'Schedule {drug.schedule}' if drug.schedule else 'not scheduled'}")
    say(f"  reported: {drug.monitoring.replace('_', ' ')}; for animals: {'yes' if drug.for_animals else 'no'}")
    if drug.composition.ingredient:
        say(f"  contains: {' '.join(filter(None, drug.composition))}")
    say(f"  entry: {drug.ndc}{f', {drug.drug_class}' if drug.drug_class else ''}")
