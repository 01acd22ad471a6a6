"""`pmp drugs`: the table of monitored drugs (rule 44)."""

from __future__ import annotations

from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryFile
from typing import Annotated

from cyclopts import App, Parameter, validators

from handlers.drugs import changes as drug_changes
from handlers.drugs.derived_fields import complete_drug, read_schedule
from handlers.drugs.strengths import apply_strengths
from handlers.drugs.table import DrugFiles, normalize_labeler_code, normalize_package_or_product_code
from handlers.drugs.unknown_drugs import unknown_drugs
from messages.errors import Permanent, PmpError, Transient
from messages.values.identifiers import normalise_ndc
from store.dispensing import drugs as store_drugs
from store.dispensing.drugs import Drug, in_force
from workers.cli.app import POSITIVE, AsJson, DryRun, WrongUse, existing_store, site_settings, store_to_change
from workers.cli.output import hint, print_json, print_list, print_result, say
from workers.cli.program_staff.drug_loads import (
    download,
    download_bulk,
    print_report,
    read_file,
    read_stream,
    read_strengths_file,
)
from workers.factory import now
from workers.local.example_drugs import add_examples
from workers.settings import Settings

app = App(name="drugs", help="Update, list or look up the drugs that must be reported.")

Schedule = Annotated[str, Parameter(help="Only this schedule: II, III, IV or V.")]
Details = Annotated[bool, Parameter(negative="", help="List every row that was completed, corrected or left out.")]


@app.command
async def update(*, dry_run: DryRun = False, details: Details = False, json: AsJson = False) -> None:
    """Download the FDA's NDC directory and its bulk ingredients, and load them. Run this every week.

    Your corrections and discontinued products stay. If the download or the
    load fails, the table stays as it was. PMP_DRUG_DIRECTORY_URL names the file.

    The bulk ingredients are in ndc_unfinished.zip, beside that file. If only
    they fail, the directory is loaded, and the command then reports the failure.
    """
    settings = site_settings()
    files = DrugFiles(settings.programme.ndc_digits)
    async with store_to_change(settings, dry_run=dry_run) as store:
        with TemporaryFile() as file:
            download(settings.drug_directory_url, file, exempt=settings.unverified_hosts, quiet=json)
            read_stream(file, "the download", files, quiet=json)
        if files.corrections or not files.products:
            raise Permanent("The download is not the FDA's directory. Check PMP_DRUG_DIRECTORY_URL.")
        failure = _add_bulk(files, settings, quiet=json)
        loaded = await drug_changes.load(store, files, now=now(), dry_run=dry_run)
        # A site's own copy of the directory may never have had the second file. Its weekly job must keep succeeding.
        is_bulk_expected = _is_from_fda(settings) or await store.read(store_drugs.has_bulk)
    print_report(files, loaded, dry_run=dry_run, details=details, json=json)
    if failure:
        text = f"The directory {'would be' if dry_run else 'is'} loaded, but not the bulk ingredients. {failure}"
        if is_bulk_expected:
            raise Transient(text) if isinstance(failure, Transient) else Permanent(text)
        hint(f"warning: {text}")


def _add_bulk(files: DrugFiles, settings: Settings, *, quiet: bool) -> PmpError | None:
    """Add the bulk ingredients, or return why that failed. The directory is of use without them."""
    try:
        files.bulk = download_bulk(
            settings.drug_directory_url, files.ndc_digits, exempt=settings.unverified_hosts, quiet=quiet
        )
    except PmpError as error:
        return error
    return None


def _is_from_fda(settings: Settings) -> bool:
    return bool(settings.drug_directory_url == Settings.model_fields["drug_directory_url"].default)


@app.command
async def load(
    files: Annotated[
        list[Path] | None,
        Parameter(help="ndctext.zip and ndc_unfinished.zip, or the files in them; or CSV or Excel files."),
    ] = None,
    /,
    *,
    example: Annotated[bool, Parameter(negative="", help="Load made-up drugs, to try things out.")] = False,
    dry_run: DryRun = False,
    details: Details = False,
    json: AsJson = False,
) -> None:
    """Load the FDA's NDC directory, or your own corrections, from files.

    If a file has an error, nothing is loaded, and the line is named.

    The directory is read as the FDA publishes it. It replaces the made-up
    examples, but not your corrections. Discontinued products stay. The bulk
    ingredients in ndc_unfinished.zip never replace a finished product.

    A CSV file has corrections, in the columns ndc, name, schedule, class,
    monitoring and for_animals. "monitoring" is over_48_hours or any_supply.
    "for_animals" is yes or no. Write NDCs with hyphens. Without its last group,
    an NDC means all packages of a product.

    It can have three more columns: ingredient,strength,form. Examples are
    oxycodone,10 mg,tablet and fentanyl,25 mcg/h,patch. Patients' histories show
    them, and the daily amount of opioids is computed from them.

    A CSV file with the column device_labeler names makers of diabetes supplies,
    each by the first group of its NDCs.
    """
    if not files and not example:
        raise WrongUse("Name a file, or use --example.")
    settings = site_settings()
    found = DrugFiles(settings.programme.ndc_digits)
    async with store_to_change(settings, dry_run=dry_run) as store:
        if example:
            add_examples(found)
        for file in files or ():
            read_file(file, found, quiet=json)
        loaded = await drug_changes.load(store, found, now=now(), dry_run=dry_run)
    print_report(found, loaded, dry_run=dry_run, details=details, json=json)


@app.command
async def revert(
    ndc: Annotated[str, Parameter(help="A product, a package or a labeler of devices, as in your CSV file.")],
    /,
    *,
    json: AsJson = False,
) -> None:
    """Take a correction back. The FDA's entry applies again, if there is one."""
    settings = site_settings()
    digits = normalize_package_or_product_code(ndc, settings.programme.ndc_digits) or normalize_labeler_code(
        ndc, settings.programme.ndc_digits
    )
    if digits is None:
        raise WrongUse("Write a product as 0093-0058, a package as 0093-0058-01, or a labeler as 08290.")
    async with store_to_change(settings) as store:
        if not await drug_changes.remove_drug_correction(store, digits, now=now()):
            raise Permanent(f"{digits} has no correction. `pmp drugs list --corrections` shows those that exist.")
    print_result({"reverted": digits}, f"The correction of {digits} is taken back.", json=json)


@app.command
async def unknown(
    *,
    days: Annotated[
        int,
        Parameter(help="Count the fills received in this many days.", validator=validators.Number(gte=1, lte=36_500)),
    ] = 90,
    most: Annotated[
        int, Parameter(name=("--most", "--limit"), help="Show at most this many.", validator=POSITIVE)
    ] = 100,
    json: AsJson = False,
) -> None:
    """List the dispensed NDCs that the table does not know, the most frequent first."""
    settings = site_settings()
    today = settings.programme.local_date(now())
    first = today - timedelta(days=days - 1)
    async with existing_store(settings) as store:
        found = await store.read(lambda tx: unknown_drugs(tx, received_from=first, received_to=today))
    print_list(
        f"Unknown drugs, received since {first}",
        found.products[:most],
        {"ndc": lambda one: one.ndc or "no NDC", "fills": "fills", "last filled": "last_filled_on"},
        json=json,
        next_steps=("Run `pmp drugs update`. Add what is still unknown with `pmp drugs load FILE.csv`.",),
    )
    if len(found.products) > most:
        hint(f"{len(found.products) - most:,} more are not shown. Raise --most.")


async def strengths(
    file: Annotated[Path, Parameter(help="A CSV or Excel file with the columns ndc, ingredient and strength.")],
    /,
    *,
    json: AsJson = False,
) -> None:
    """Set the strengths of opioids that are loaded as drugs. If the file has an error, nothing changes.

    A strength is in milligrams, or for fentanyl_patch in micrograms an hour.
    An NDC without its last 2 digits means all packages of a product.

    Run it after `pmp drugs load`. The strengths are corrections, and survive
    an update. The FDA's directory has the strengths already.
    """
    settings = site_settings()
    given = read_strengths_file(file, ndc_digits=settings.programme.ndc_digits)
    async with store_to_change(settings) as store:
        entries = (await store.read(store_drugs.contents)).entries
        own = {  # the other packages follow their products
            ndc: complete_drug(entry.drug) for ndc, entry in entries.items() if in_force(entries, ndc) is entry.drug
        }
        drugs, unknown = apply_strengths(own, given)
        await drug_changes.load(store, DrugFiles(corrections={drug.ndc: drug for drug in drugs}), now=now())
    if unknown:
        hint(
            f"warning: {len(unknown)} strengths are not stored, because their drugs are not loaded (the first is "
            f"{unknown[0]}). Run `pmp drugs load`, and then this command again."
        )
    if json:
        print_json({"loaded": len(given) - len(unknown), "not_loaded": unknown})
    else:
        say(f"{len(given) - len(unknown)} strengths are loaded.")


def _as_json(drug: Drug) -> dict[str, object]:
    return asdict(drug) | {"amounts": [(name, float(mg), per) for name, mg, per in drug.amounts or ()]}


@app.command(name="list")
async def list_(
    *,
    schedule: Schedule = "",
    corrections: Annotated[bool, Parameter(negative="", help="Only your own entries.")] = False,
    json: AsJson = False,
) -> None:
    """List the monitored drugs by NDC."""
    wanted = read_schedule(schedule)
    if wanted is None:
        raise WrongUse("--schedule takes II, III, IV or V.")
    async with existing_store(site_settings()) as store:
        table = (await store.read(store_drugs.contents)).entries
    numbers = sorted(ndc for ndc, entry in table.items() if entry.source == "operator" or not corrections)
    found = (complete_drug(drug) for ndc in numbers if (drug := in_force(table, ndc)))
    entries = [drug for drug in found if wanted in ("", drug.schedule)]
    if json:
        print_json([_as_json(drug) for drug in entries])
        return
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
        json=False,
        empty="none" if table else "none. Load them with `pmp drugs update`.",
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
        known = await store.read(lambda tx: store_drugs.knowledge_of(tx, [normal]))
    if normal not in known.monitored:
        name = known.unmonitored.get(normal)
        why = "It is unknown" if name is None else f"The FDA lists it as {name}, without a monitored substance"
        raise Permanent(f"{normal} is not in the table of monitored drugs. {why}.")
    drug = complete_drug(known.monitored[normal])
    if json:
        print_json(_as_json(drug))
        return
    say(f"{normal}: {drug.name}, {f'Schedule {drug.schedule}' if drug.schedule else 'not scheduled'}")
    say(f"  reported: {drug.monitoring.replace('_', ' ')}; for animals: {'yes' if drug.for_animals else 'no'}")
    if drug.composition.ingredient:
        say(f"  contains: {' '.join(filter(None, drug.composition))}")
    say(f"  entry: {drug.ndc}{f', {drug.drug_class}' if drug.drug_class else ''}")
