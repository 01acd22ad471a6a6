"""`pmp drugs` and `pmp strengths`: maintain the table of monitored drugs (rule 44).

The table is loaded from the FDA's directory and its list of bulk ingredients for compounding. A correction is an
operator's own entry, which overrides the FDA's. A package without an entry of its own follows its product.
"""

from collections.abc import Mapping
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from typing import Annotated

from cyclopts import App, Parameter, validators

from frontends.cli.app import (
    POSITIVE,
    AsJson,
    DryRun,
    WrongUse,
    load_site_settings,
    open_existing_store,
    store_to_change,
)
from frontends.cli.output import format_stored_date, print_json, print_line, print_list, print_result
from frontends.cli.program_staff.drug_downloads import download, download_bulk
from frontends.cli.program_staff.drug_loads import (
    print_report,
    read_file,
    read_stream,
    read_strengths_file,
)
from frontends.command_support.terminal import print_stderr
from frontends.local.example_drugs import add_examples
from handlers.drugs import changes as drug_changes
from handlers.drugs.derived_fields import complete_drug, read_schedule
from handlers.drugs.ndc_codes import normalize_labeler_code, normalize_package_or_product_code
from handlers.drugs.strengths import apply_strengths
from handlers.drugs.table import DrugFiles
from handlers.drugs.unknown_drugs import unknown_drugs
from handlers.program.dates import format_count
from messages.errors import Permanent, PmpError, Transient
from messages.values.date_display import format_date
from messages.values.identifiers import normalize_ndc
from store.dispensing import drugs as store_drugs
from store.dispensing.drugs import Drug, DrugEntry, resolve_drug
from workers.factory import now
from workers.infrastructure.temporary_files import open_temporary_file
from workers.settings import Settings

app = App(name="drugs", help="Update, list or look up the drugs that must be reported.")

Schedule = Annotated[str, Parameter(help="Filter by schedule: II, III, IV or V.")]
Details = Annotated[bool, Parameter(negative="", help="List every row that was completed, corrected or skipped.")]


@app.command
async def update(*, dry_run: DryRun = False, details: Details = False, json: AsJson = False) -> None:
    """Download and load the FDA's NDC Directory and bulk ingredients. Run this command weekly.

    Your corrections and discontinued products are kept. If the download or the load fails, the drug table is not
    changed. PMP_DRUG_DIRECTORY_URL sets the file to download.

    The bulk ingredients are downloaded from ndc_unfinished.zip in the same location. If only that file fails, the
    directory is still loaded, and the command then reports the failure.
    """
    settings = load_site_settings()
    files = DrugFiles(ndc_digits=settings.programme.ndc_digits)
    async with store_to_change(settings, dry_run=dry_run) as store:
        with open_temporary_file() as file:
            # The hosts in ``exempt`` may be reached without verified TLS.
            download(settings.drug_directory_url, file, exempt=settings.unverified_hosts, quiet=json)
            read_stream(file, "the download", files, quiet=json)
        # The reader also accepts a CSV file of corrections, which must not pass for the FDA's directory.
        if files.corrections or not files.products:
            raise Permanent("The download is not the FDA's directory. Check PMP_DRUG_DIRECTORY_URL.")
        bulk_error = _add_bulk_ingredients(files, settings, quiet=json)
        loaded = await drug_changes.load(store, files, now=now(), dry_run=dry_run)
        is_bulk_expected = _is_from_fda(settings) or await store.read(store_drugs.has_bulk)
    print_report(files, loaded, dry_run=dry_run, details=details, json=json)
    if bulk_error:
        _report_bulk_failure(bulk_error, is_bulk_expected=is_bulk_expected, dry_run=dry_run)


def _report_bulk_failure(error: PmpError, *, is_bulk_expected: bool, dry_run: bool) -> None:
    """Fail, or only warn if the site's own copy of the directory never had that file. Its weekly job must keep succeeding."""
    text = f"The directory {'would be' if dry_run else 'was'} loaded, but not the bulk ingredients. {error}"
    if is_bulk_expected:
        raise Transient(text) if isinstance(error, Transient) else Permanent(text)
    print_stderr(f"warning: {text}")


def _add_bulk_ingredients(files: DrugFiles, settings: Settings, *, quiet: bool) -> PmpError | None:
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
    example: Annotated[bool, Parameter(negative="", help="Load fictional example drugs for testing.")] = False,
    dry_run: DryRun = False,
    details: Details = False,
    json: AsJson = False,
) -> None:
    """Load the FDA's NDC Directory, or your own corrections, from files.

    If a file contains an error, the line number is reported and nothing is loaded.

    The directory is read in the format that the FDA publishes. It replaces the example drugs, but not your corrections.
    Discontinued products are kept. The bulk ingredients in ndc_unfinished.zip never replace a finished product.

    A CSV file of corrections has the columns ndc, name, schedule, class, monitoring and for_animals. "monitoring" is
    over_48_hours or any_supply, and "for_animals" is yes or no. Enter NDCs with hyphens. An NDC without its last
    segment applies to all packages of the product.

    The file can have three additional columns: ingredient,strength,form. Examples are oxycodone,10 mg,tablet and
    fentanyl,25 mcg/h,patch. These values appear in patient reports, and are used to calculate MME/day.

    A CSV file with the column device_labeler lists manufacturers of diabetes supplies by labeler code (the first
    segment of the NDC).
    """
    if not files and not example:
        raise WrongUse("Name a file, or use --example.")
    settings = load_site_settings()
    drug_files = DrugFiles(ndc_digits=settings.programme.ndc_digits)
    async with store_to_change(settings, dry_run=dry_run) as store:
        if example:
            add_examples(drug_files)
        for file in files or ():
            read_file(file, drug_files, quiet=json)
        loaded = await drug_changes.load(store, drug_files, now=now(), dry_run=dry_run)
    print_report(drug_files, loaded, dry_run=dry_run, details=details, json=json)


@app.command
async def revert(
    ndc: Annotated[str, Parameter(help="The code of a product, package or device labeler, as in your CSV file.")],
    /,
    *,
    json: AsJson = False,
) -> None:
    """Revert a correction. The FDA's entry, if there is one, applies again."""
    settings = load_site_settings()
    ndc_length = settings.programme.ndc_digits
    code = normalize_package_or_product_code(ndc, ndc_length) or normalize_labeler_code(ndc, ndc_length)
    if code is None:
        raise WrongUse("Enter a product as 0093-0058, a package as 0093-0058-01, or a labeler as 08290.")
    async with store_to_change(settings) as store:
        if not await drug_changes.remove_drug_correction(store, code, now=now()):
            raise Permanent(
                f"{code} has no correction. Run `pmp drugs list --corrections` to see the existing corrections."
            )
    print_result({"reverted": code}, f"The correction for {code} has been reverted.", json=json)


@app.command
async def unknown(
    *,
    days: Annotated[
        int,
        Parameter(help="Include fills received within this many days.", validator=validators.Number(gte=1, lte=36_500)),
    ] = 90,
    most: Annotated[
        int, Parameter(name=("--most", "--limit"), help="The maximum number of results to show.", validator=POSITIVE)
    ] = 100,
    json: AsJson = False,
) -> None:
    """List dispensed NDCs that are not in the drug table, most frequent first."""
    settings = load_site_settings()
    today = settings.programme.local_date(now())
    first_day = today - timedelta(days=days - 1)
    async with open_existing_store(settings) as store:
        report = await store.read(lambda tx: unknown_drugs(tx, received_from=first_day, received_to=today))
    print_list(
        f"Unknown drugs, received since {format_date(first_day)}",
        report.products[:most],
        {
            "ndc": lambda product: product.ndc or "no NDC",
            "fills": "fills",
            "last filled": lambda product: format_stored_date(product.last_filled_on, short=True),
        },
        json=json,
        next_steps=(
            "Run `pmp drugs update`. Then add any drugs that are still unknown with `pmp drugs load FILE.csv`.",
        ),
    )
    if len(report.products) > most:
        print_stderr(f"{len(report.products) - most:,} more are not shown. Increase --most to see them.")


def _build_drug_json(drug: Drug) -> dict[str, object]:
    return asdict(drug) | {
        "amounts": [
            (ingredient, float(milligrams), per_unit) for ingredient, milligrams, per_unit in drug.amounts or ()
        ]
    }


@app.command(name="list")
async def list_(
    *,
    schedule: Schedule = "",
    corrections: Annotated[bool, Parameter(negative="", help="List only your own corrections.")] = False,
    json: AsJson = False,
) -> None:
    """List the monitored drugs by NDC."""
    schedule_filter = read_schedule(schedule)
    if schedule_filter is None:  # The value is invalid. An empty one stays empty, and means no filter.
        raise WrongUse("--schedule must be II, III, IV or V.")
    async with open_existing_store(load_site_settings()) as store:
        table = (await store.read(store_drugs.load_contents)).entries
    ndcs = sorted(ndc for ndc, entry in table.items() if entry.source == "operator" or not corrections)
    effective_drugs = [resolve_drug(table, ndc) for ndc in ndcs]  # A package may follow its product's entry.
    drugs = [complete_drug(drug) for drug in effective_drugs if drug]
    if schedule_filter:
        drugs = [drug for drug in drugs if drug.schedule == schedule_filter]
    if json:
        print_json([_build_drug_json(drug) for drug in drugs])
        return
    print_list(
        "Monitored drugs",
        drugs,
        {
            "ndc": "ndc",
            "name": "name",
            "schedule": "schedule",
            "class": "drug_class",
            "reported": _format_monitoring,
            "animals": _format_for_animals,
        },
        json=False,
        empty="none" if table else "none. Load them with `pmp drugs update`.",
    )


@app.command
async def show(
    ndc: Annotated[str, Parameter(help="The NDC, with or without hyphens.")], /, *, json: AsJson = False
) -> None:
    """Show how a drug is monitored.

    Exit code 1: the drug is not in the table of monitored drugs.
    """
    settings = load_site_settings()
    ndc_length = settings.programme.ndc_digits
    normalized_ndc = normalize_ndc(ndc, ndc_length)
    if normalized_ndc is None:
        raise WrongUse(f"An NDC must have {ndc_length} digits, or three segments separated by hyphens.")
    async with open_existing_store(settings) as store:
        lookup = await store.read(lambda tx: store_drugs.look_up_drugs(tx, [normalized_ndc]))
    if normalized_ndc not in lookup.monitored:
        name = lookup.unmonitored.get(normalized_ndc)
        reason = "This NDC is unknown" if name is None else f"The FDA lists it as {name}, without a monitored substance"
        raise Permanent(f"{normalized_ndc} is not in the table of monitored drugs. {reason}.")
    drug = complete_drug(lookup.monitored[normalized_ndc])
    if json:
        print_json(_build_drug_json(drug))
    else:
        _print_drug(normalized_ndc, drug)


def _format_monitoring(drug: Drug) -> str:
    return drug.monitoring.replace("_", " ")


def _format_for_animals(drug: Drug) -> str:
    return "yes" if drug.for_animals else "no"


def _print_drug(ndc: str, drug: Drug) -> None:
    schedule = f"Schedule {drug.schedule}" if drug.schedule else "not scheduled"
    print_line(f"{ndc}: {drug.name}, {schedule}")
    print_line(f"  reported: {_format_monitoring(drug)}; for animals: {_format_for_animals(drug)}")
    if drug.composition.ingredient:
        # The composition is a tuple of ingredient, strength and form.
        print_line(f"  contains: {' '.join(filter(None, drug.composition))}")
    class_suffix = f", {drug.drug_class}" if drug.drug_class else ""
    print_line(f"  entry: {drug.ndc}{class_suffix}")


# This is a top-level command, which ``frontends.cli.commands`` registers.
async def strengths(
    file: Annotated[Path, Parameter(help="A CSV or Excel file with the columns ndc, ingredient and strength.")],
    /,
    *,
    json: AsJson = False,
) -> None:
    """Set the strengths of opioids in the drug table. If the file contains an error, nothing is changed.

    Strengths are in milligrams (per mL for a liquid), or in micrograms per hour for a patch. An NDC without its last 2
    digits applies to all packages of the product.

    Run this command after `pmp drugs load`. The strengths are saved as corrections, so updates do not overwrite them.
    The FDA's directory already includes strengths.

    A mistakenly high strength can mark a drug as extended-release or Schedule II. The right strength undoes that. If it
    does not, run `pmp drugs revert NDC`, then `pmp drugs load` with your corrections, and then this command again.
    """
    settings = load_site_settings()
    new_strengths = read_strengths_file(file, ndc_digits=settings.programme.ndc_digits)
    async with store_to_change(settings) as store:
        table = await store.read(store_drugs.load_contents)
        covered = {ndc: entry.drug for ndc, entry in table.covered.items()}
        updated_drugs, unknown_ndcs = apply_strengths(_select_own_entries(table.entries), new_strengths, covered)
        corrections = {drug.ndc: drug for drug in updated_drugs}
        await drug_changes.load(store, DrugFiles(corrections=corrections, has_only_strengths=True), now=now())
    if unknown_ndcs:
        print_stderr(
            f"warning: {len(unknown_ndcs)} strengths were not saved because their drugs are not in the drug table "
            f"(the first is {unknown_ndcs[0]}). Run `pmp drugs load`, and then run this command again."
        )
    if unusable_ndcs := sorted(drug.ndc for drug in updated_drugs if not drug.amounts):
        print_stderr(
            f"warning: The new strength of {format_count(len(unusable_ndcs), 'drug')} is implausible, so no dose can be "
            f"calculated (the first is {unusable_ndcs[0]}). Enter milligrams per mL for a liquid, and micrograms per hour "
            "for a patch."
        )
    if json:
        print_json({"loaded": len(new_strengths) - len(unknown_ndcs), "not_loaded": unknown_ndcs})
    else:
        print_line(f"{len(new_strengths) - len(unknown_ndcs)} strengths loaded.")


def _select_own_entries(entries: Mapping[str, DrugEntry]) -> dict[str, Drug]:
    """Return the drugs by NDC, without the packages that follow their product's entry."""
    return {
        ndc: complete_drug(entry.drug) for ndc, entry in entries.items() if resolve_drug(entries, ndc) is entry.drug
    }
