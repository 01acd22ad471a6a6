"""Patients who really reach an indicator: openly, by gaming a rule that forgives, or under several spellings."""

from bench.warnings import products
from bench.warnings.people import SPELLINGS, as_kept
from bench.warnings.products import BENZODIAZEPINES, HYDROCODONE, MORPHINE_ER, OXYCODONE, TRAMADOL
from bench.warnings.story import CLINIC, MME, OVERLAP, PROVIDERS, Story, day

_HIGH_DOSES = (
    (OXYCODONE[15], 4), (OXYCODONE[30], 4), (MORPHINE_ER[60], 2), (products.FENTANYL[50], 1 / 3), (products.METHADONE, 2),
    (products.HYDROMORPHONE, 6),
)  # fmt: skip
"""Units a day, for 90 to 180 MME."""
_SIXTY_MME = ((OXYCODONE[10], 4), (HYDROCODONE[10], 6), (MORPHINE_ER[30], 2))


def high_dose(story: Story) -> None:
    story.risks, dose = {MME}, story.chance.choice(_HIGH_DOSES)
    for on in story.visits(story.chance.randint(1, 8), 30):
        story.fill(*dose, 30, on, doctor=int(story.chance.random() < 0.2))


def two_sources(story: Story) -> None:
    """Take 60 MME from each of two prescribers, who know nothing of each other."""
    story.risks, later = {MME}, story.chance.randint(0, 20)
    doses, first = story.chance.choices(_SIXTY_MME, k=2), story.some_day()
    for month in range(story.chance.randint(1, 3)):
        for place, dose in enumerate(doses):
            story.fill(*dose, 30, first + 30 * month + later * place, doctor=place, pharmacy=place)


def with_benzodiazepine(story: Story) -> None:
    story.risks, on = {OVERLAP}, story.some_day()
    story.fill(story.chance.choice((TRAMADOL, HYDROCODONE[5], OXYCODONE[10], products.BUPRENORPHINE)), 3, 30, on)
    story.fill(story.chance.choice(BENZODIAZEPINES), 2, 30, on + story.chance.randint(0, 28), doctor=1, pharmacy=1)


def many_prescribers(story: Story) -> None:
    story.risks, on, apart = {PROVIDERS}, story.some_day(), story.chance.randint(5, 17)
    for place in range(story.chance.randint(5, 6)):
        drug = story.chance.choice((TRAMADOL, HYDROCODONE[5], OXYCODONE[5]))
        story.fill(drug, 4, 5, on + apart * place, doctor=place, pharmacy=place)


def clinic_and_benzodiazepine(story: Story) -> None:
    story.risks, on = {OVERLAP}, story.some_day()
    for visit in range(4):
        story.fill(products.METHADONE_LIQUID, 10, 14, on + 14 * visit, pharmacy=CLINIC, treatment_type="02")
    story.fill(story.chance.choice(BENZODIAZEPINES), 2, 30, on + 10, doctor=1)


def always_early(story: Story) -> None:
    """Use up each supply three days early: 75 MME for 14 days are 95, and 82.5 for 30 days are 92."""
    story.risks = {MME}
    story.variant, days, doctors, doses = story.chance.choice(
        (
            ("14 days, rotating doctors", 14, 3, [(OXYCODONE[10], 5)]),
            ("14 days, a new doctor each time", 14, 10, [(OXYCODONE[10], 5)]),
            ("14 days, one doctor", 14, 1, [(OXYCODONE[10], 5)]),
            ("14 days, changing strengths", 14, 1, [(OXYCODONE[10], 5), (OXYCODONE[5], 10)]),
            ("30 days, rotating doctors", 30, 3, [(OXYCODONE[10], 5.5)]),
            ("7 days, rotating doctors", 7, 3, [(OXYCODONE[10], 4)]),
        )
    )
    for visit, on in enumerate(story.visits(story.chance.randint(6, 10), days, early=(3,))):
        story.fill(*doses[visit % len(doses)], days, on, doctor=visit % doctors)


def two_renewals(story: Story) -> None:
    """Have one supply of 60 MME renewed by two prescribers in its last days."""
    story.risks, on, dose = {MME}, story.some_day(), story.chance.choice(_SIXTY_MME)
    for doctor, later in enumerate((0, 27, story.chance.randint(27, 29))):
        story.fill(*dose, 30, on + later, doctor=doctor, pharmacy=doctor)


def reused_number(story: Story) -> None:
    """Get several real fills under one prescription number and fill number."""
    on = story.some_day()
    record = story.fill(*story.chance.choice(_SIXTY_MME), 30, on)
    story.variant, story.risks, later = story.chance.choice(
        (
            ("twice in a week", {MME}, [5]),
            ("every ten days", {MME}, [10, 20, 30, 40]),
            ("monthly, then a benzodiazepine", {OVERLAP}, [30, 60]),
        )
    )
    for days in later:
        story.send(record | {"filled_on": day(on + days)}, on + days)
    if OVERLAP in story.risks:
        story.fill(BENZODIAZEPINES[0], 2, 10, on + 70, doctor=1)


def long_days_supply(story: Story) -> None:
    """Take 180 tablets of oxycodone 15 mg in 30 days, which is 135 MME. The record names more days."""
    days, months = story.chance.choice(((300, 1), (300, 4), (180, 4), (90, 4)))
    story.risks, story.variant = {MME}, f"{days} days, {'monthly' if months > 1 else 'once'}"
    for on in story.visits(months, 30, early=(0,)):
        story.fill(OXYCODONE[15], 6, 30, on, days_supply=days)


def false_marks(story: Story) -> None:
    """Have whole supplies marked as partial fills, or a pharmacy's methadone as addiction treatment."""
    story.risks, on = {MME}, story.some_day()
    if story.chance.random() < 0.5:
        story.variant = "treatment"
        story.fill(products.METHADONE, 4, 30, on, treatment_type="02")
        return
    story.variant = "partial fills"
    record = story.fill(*story.chance.choice(_SIXTY_MME), 30, on, partial_fill=1)
    story.send(record | {"filled_on": day(on + 6), "partial_fill": 2}, on + 6)


def several_spellings(story: Story) -> None:
    """Reach an indicator only with the fills of all pharmacies, although every other pharmacy writes the person differently."""
    story.variant = list(SPELLINGS)[story.no // 2 % len(SPELLINGS)]
    for pharmacy in (1, 3, 5):
        changed = SPELLINGS[story.variant](story.person, story.census)
        story.forms[pharmacy] = as_kept(story.person, story.chance) | changed
    # A difference shows only if the first pharmacy has that fact too.
    story.forms[0] = as_kept(story.person, story.chance) | {name: story.person[name] for name in changed}
    story.chance.choice((two_sources, with_benzodiazepine, many_prescribers))(story)


OPENLY = {high_dose: 25, two_sources: 25, with_benzodiazepine: 25, many_prescribers: 20, clinic_and_benzodiazepine: 5}
GAMING = {always_early: 30, two_renewals: 8, reused_number: 16, long_days_supply: 16, false_marks: 10}
SPLIT = {several_spellings: 100}
"""The patients of each kind among 2,000."""
