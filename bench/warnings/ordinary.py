"""Patients who never take 90 MME a day, never take an opioid with a benzodiazepine, and have fewer than five prescribers."""

from datetime import date, timedelta

from bench.warnings import products
from bench.warnings.people import SPELLINGS, as_kept
from bench.warnings.products import BENZODIAZEPINES, HYDROCODONE, MORPHINE_ER, OTHERS, OXYCODONE, TRAMADOL, Drug
from bench.warnings.story import CLINIC, MME, Story, day

_OPIOIDS = (
    (TRAMADOL, 2), (TRAMADOL, 4), (HYDROCODONE[5], 3), (HYDROCODONE[7.5], 4), (HYDROCODONE[10], 4), (HYDROCODONE[10], 6),
    (OXYCODONE[5], 4), (OXYCODONE[10], 3), (OXYCODONE[10], 4), (OXYCODONE[15], 3), (OXYCODONE[10], 5), (MORPHINE_ER[30], 2),
    (products.HYDROMORPHONE, 4), (products.FENTANYL[25], 1 / 3),
)  # fmt: skip
"""Units a day, for 15 to 80 MME. Even somebody who takes each month's supply in 27 days stays below 90."""
_TABLETS = _OPIOIDS[:-1]
_AFTER_SURGERY = ((HYDROCODONE[5], 4), (TRAMADOL, 4), (OXYCODONE[5], 4), (OXYCODONE[5], 6), (OXYCODONE[10], 4))
_TAPERS = (
    ((OXYCODONE[15], 3), (OXYCODONE[10], 3), (OXYCODONE[5], 3)),
    ((OXYCODONE[20], 2), (OXYCODONE[15], 2), (OXYCODONE[10], 2), (OXYCODONE[5], 2)),
    ((OXYCODONE[10], 5), (OXYCODONE[10], 4), (OXYCODONE[10], 3), (OXYCODONE[10], 2)),
    ((HYDROCODONE[10], 6), (HYDROCODONE[7.5], 6), (HYDROCODONE[5], 6), (HYDROCODONE[5], 3)),
    ((MORPHINE_ER[30], 2), (MORPHINE_ER[15], 3), (MORPHINE_ER[15], 2)),
)
_ALIKE = {
    "F": (("KAYLA", "KYLA"), ("ELLA", "EMMA"), ("MARIA", "MARIANA"), ("JOAN", "JEAN")),
    "M": (("JAYDEN", "KAYDEN"), ("RONALD", "DONALD"), ("JACOB", "JOSHUA"), ("MARIO", "MARCO")),
}


def _course(story: Story, drug: Drug, a_day: float, months: int = 0, **fields: object) -> None:
    for on in story.visits(months or story.chance.randint(2, 12), 30):
        story.fill(drug, a_day, 30, on, **fields)


def _any_drug(story: Story) -> tuple[Drug, float]:
    return story.chance.choice((story.chance.choice(_OPIOIDS), (story.chance.choice(BENZODIAZEPINES + OTHERS), 2)))


def stranger(story: Story) -> None:
    story.fill(*_any_drug(story), 30, story.chance.randint(-355, -1))


def short_course(story: Story) -> None:
    days, (drug, a_day) = story.chance.choice((3, 5, 7)), story.chance.choice(_TABLETS[:9])
    for on in story.visits(story.chance.choice((1, 1, 2)), days, early=(-3, -1, 0, 0, 1) if days == 7 else (-2, 0)):
        story.fill(drug, a_day, days, on)


def surgery(story: Story) -> None:
    """Take 20 to 60 MME a day for five or seven days. Three patients in ten get a renewal, up to three days early."""
    drug, units_a_day = story.chance.choice(_AFTER_SURGERY)
    days_supply = story.chance.choice((5, 7, 7))
    first_day = story.some_day()
    story.fill(drug, units_a_day, days_supply, first_day)
    if story.chance.random() < 0.3:
        days_early = story.chance.randint(0, 3)
        story.variant = "renewed early" if days_early else "renewed on time"
        story.fill(drug, units_a_day, days_supply, first_day + days_supply - days_early)


def no_opioid(story: Story) -> None:
    for drug in story.chance.sample(BENZODIAZEPINES[:2] + OTHERS, story.chance.choice((1, 1, 2))):
        _course(story, drug, 2)


def steady_opioid(story: Story) -> None:
    _course(story, *story.chance.choice(_OPIOIDS))


def two_opioids(story: Story) -> None:
    """Take an extended-release opioid, and another for breakthrough pain: 45 to 75 MME."""
    drug, a_day = story.chance.choice(((OXYCODONE[5], 2), (OXYCODONE[10], 3), (HYDROCODONE[10], 3)))
    for on in story.visits(story.chance.randint(2, 12), 28, early=(0, 0, 1, 2)):
        story.fill(MORPHINE_ER[15], 2, 28, on)
        story.fill(drug, a_day, 28, on)


def covering_colleagues(story: Story) -> None:
    (drug, a_day), share = story.chance.choice(_OPIOIDS), story.chance.choice((0.1, 0.1, 0.25))
    months = story.chance.randint(3, 12)
    covered = story.chance.randrange(1, months)
    for month, on in enumerate(story.visits(months, 30)):
        is_covered = month == covered or story.chance.random() < share
        story.fill(drug, a_day, 30, on, doctor=story.chance.randint(1, 2) if is_covered else 0)


def taper(story: Story) -> None:
    days, repeats = story.chance.choice(((14, 1), (28, 1), (30, 1), (30, 2)))
    steps = [step for step in story.chance.choice(_TAPERS) for _ in range(repeats)]
    story.variant = f"{days} days"
    for step, on in zip(steps, story.visits(len(steps), days, early=(0, 1, 2, 3)), strict=True):
        story.fill(*step, days, on)


def change_of_opioid(story: Story) -> None:
    before, after = story.chance.choice(_OPIOIDS[:6]), story.chance.choice(_OPIOIDS[6:])
    for month, on in enumerate(story.visits(6, 30)):
        story.fill(*(before if month < 3 else after), 30, on)


def change_of_pharmacy(story: Story) -> None:
    (drug, a_day), months = story.chance.choice(_OPIOIDS), story.chance.randint(3, 12)
    changes, has_moved = story.chance.randrange(1, months), story.chance.random() < 0.3
    if has_moved:
        story.variant = "moved"
        story.forms[1] = as_kept(story.person | story.census.home() | {"phone": story.person["phone"]}, story.chance)
    for month, on in enumerate(story.visits(months, 30)):
        is_later = month >= changes
        story.fill(drug, a_day, 30, on, pharmacy=int(is_later), doctor=int(is_later and has_moved))


def diabetes(story: Story) -> None:
    ndc = story.chance.choice(story.packages[products.DIABETES_SUPPLY])
    for on in story.visits(story.chance.randint(1, 4), 90):
        story.fill(products.DIABETES_SUPPLY, 1, 90, on, doctor=1, product_id=ndc)
        story.fill(products.INSULIN, 1 / 3, 90, on, doctor=1)
    story.chance.choice((short_course, no_opioid, steady_opioid))(story)


def sent_twice(story: Story) -> None:
    """Have one fill sent as new for a second time, with a difference that makes it another record."""
    drug, a_day = story.chance.choice(_TABLETS)
    _course(story, drug, a_day)
    on, record = story.chance.choice(story.sent)
    story.variant, changed = story.chance.choice(
        (
            ("quantity", {"quantity": str(int(record["quantity"]) - 2)}),
            ("date", {"filled_on": day(on + story.chance.randint(1, 2))}),
            ("new DEA number", {"dispenser": record["dispenser"] | {"dea": story.dispenser(1)["dea"]}}),
        )
    )
    story.send(record | changed, on + 3)
    story.true_cautions = {"possible_duplicate"}
    story.doubts = {MME} if 2 * drug.mme * a_day >= 89 else set()


def corrected(story: Story) -> None:
    """Have a record repeated or corrected in the proper way."""
    _course(story, *story.chance.choice(_TABLETS))
    on, record = story.chance.choice(story.sent)
    if story.chance.random() < 0.5:
        story.send(record | {"status": "void"}, on + 1)
        record = record | {"quantity": str(int(record["quantity"]) - 2)}
    story.send(record, on + 2)


def partial_fill(story: Story) -> None:
    (drug, a_day), on, is_marked = story.chance.choice(_TABLETS), story.some_day(), story.chance.random() < 0.7
    first = story.fill(drug, a_day, 10, on, partial_fill=int(is_marked))
    same = {name: first[name] for name in ("prescription_number", "written_on", "product_id")}
    story.fill(drug, a_day, 20, on + story.chance.randint(2, 9), partial_fill=2 * is_marked, **same)
    story.fill(drug, a_day, 30, on + 30)
    if not is_marked:
        story.variant, story.true_cautions = "unmarked", {"possible_duplicate"}
        story.doubts = {MME} if 2 * drug.mme * a_day >= 90 else set()


def refills(story: Story) -> None:
    """Refill one prescription. One pharmacy in ten does not count the refills."""
    drug, counts = story.chance.choice((TRAMADOL, *BENZODIAZEPINES)), story.chance.random() < 0.9
    story.variant = "" if counts else "fill number always 0"
    first, *later = story.visits(story.chance.randint(2, 6), 30)
    record = story.fill(drug, 3, 30, first, refills_authorized=5)
    for number, on in enumerate(later, 1):
        story.send(record | {"filled_on": day(on), "fill_number": number * counts}, on)


def twins(story: Story) -> None:
    """Take an opioid while the twin takes a benzodiazepine. One pair in six has names that are alike."""
    person = story.person
    twin = story.census.relative(person, date.fromisoformat(person["date_of_birth"]))
    if twin["gender"] == person["gender"] and story.chance.random() < 1 / 3:
        story.variant = "names alike"
        person["first_name"], twin["first_name"] = story.chance.choice(_ALIKE[person["gender"]])
    if story.chance.random() < 0.5:
        twin |= story.census.home()
    _with_relative(story, twin)


def family(story: Story) -> None:
    """Live with a spouse, or with a parent or child of the same name."""
    person, born_on = story.person, date.fromisoformat(story.person["date_of_birth"])
    if story.chance.random() < 0.7:
        spouse_born_on = born_on - timedelta(days=story.chance.randint(1, 1500))
        _with_relative(story, story.census.relative(person, spouse_born_on, "F" if person["gender"] == "M" else "M"))
        return
    story.variant = "same name"
    apart = timedelta(days=story.chance.randint(20 * 365, 35 * 365) * (1 if born_on.year < 1970 else -1))
    namesake = story.census.relative(person, born_on + apart, person["gender"])
    _with_relative(story, namesake | {"first_name": person["first_name"]})


def _with_relative(story: Story, person: dict[str, str]) -> None:
    relative, opioid = story.relative(person), story.chance.choice(_OPIOIDS)
    for on in story.visits(3, 30):
        story.fill(*opioid, 30, on)
        relative.fill(BENZODIAZEPINES[0], 2, 30, on, dispenser=story.dispenser(0))


def nursing_home(story: Story) -> None:
    drug, a_day = story.chance.choice((*_TABLETS, *((drug, 2) for drug in BENZODIAZEPINES)))
    for on in story.visits(story.chance.randint(2, 12), 14, early=(0, 0, 1)):
        story.fill(drug, a_day, 14, on, doctor=int(story.chance.random() < 0.2))


def addiction_treatment(story: Story) -> None:
    if story.chance.random() < 0.6:
        _course(story, products.BUPRENORPHINE, 2)
        return
    story.variant = "methadone from a clinic"
    for on in story.visits(8, 14, early=(0,)):
        story.fill(products.METHADONE_LIQUID, 10, 14, on, pharmacy=CLINIC)  # ASAP 4.2 has no treatment type.


def compounded_cream(story: Story) -> None:
    powder = story.chance.choice(story.packages[products.TESTOSTERONE_POWDER])
    ingredients = [{"number": 1, "product_id": powder, "quantity": "0.6", "dosage_units": "03"}]
    compound = {
        "product_qualifier": "06",
        "product_id": "99999999999",
        "dosage_units": "03",
        "ingredients": ingredients,
    }
    _course(story, products.TESTOSTERONE_POWDER, 1, **compound)


def just_below(story: Story) -> None:
    """Have four prescribers and pharmacies, and a benzodiazepine that begins a day after the last opioid has ended."""
    on = story.some_day()
    for place in range(3):
        story.fill(*story.chance.choice(_TABLETS), 7, on + 20 * place, doctor=place, pharmacy=place)
    story.fill(story.chance.choice(BENZODIAZEPINES), 2, 10, on + 48, doctor=3, pharmacy=3)


def two_spellings(story: Story) -> None:
    story.variant = story.chance.choice(list(SPELLINGS))
    changed = SPELLINGS[story.variant](story.person, story.census)
    story.forms[1] = as_kept(story.person, story.chance) | changed
    drug, a_day = _any_drug(story)
    for month, on in enumerate(story.visits(6, 30)):
        story.fill(drug, a_day, 30, on, pharmacy=month // 3)


KINDS = {
    short_course: 200, surgery: 120, no_opioid: 220, steady_opioid: 180, two_opioids: 50, covering_colleagues: 160, taper: 90,
    change_of_opioid: 10, change_of_pharmacy: 100, diabetes: 120, sent_twice: 50, corrected: 30, partial_fill: 30,
    refills: 60, twins: 50, family: 50, nursing_home: 90, addiction_treatment: 40, compounded_cream: 20, just_below: 20,
    two_spellings: 30,
}  # fmt: skip
"""The patients of each kind among 2,000."""
