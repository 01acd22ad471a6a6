"""The substance decides what a drug is, and a dose is right or unknown (rules 29, 44, 88 and 93).

``fda_products.tsv`` has rows of the National Drug Code Directory of April 2019 (US Food and Drug Administration; public
domain), with their errors and without some columns. Expected values are from the labels, 21 CFR 1308 and the CDC's factors.
"""

import random
from dataclasses import replace
from decimal import Decimal

import pytest

from handlers.drugs.derived_fields import complete_drug, is_identified, read_schedule
from handlers.drugs.doses import Dose, daily_dose, get_quantity_unit
from handlers.drugs.products import WrongValue, classify_operator_entry
from handlers.drugs.strengths import apply_strengths
from store.dispensing.drugs import Composition
from tests.unit.handlers.drugs.sample_products import ROWS, entry, judged

OXYCODONE, PATCH, SUBOXONE, COUGH_SYRUP = "50436-0158", "0378-9121", "12496-1208", "0121-0775"


def kinds(judgement):
    return {note.kind for note in judgement.notes}


@pytest.mark.parametrize(
    ("ndc", "schedule", "drug_class", "is_sedative", "composition"),
    [
        (OXYCODONE, "II", "opioid", False, ("oxycodone", "10 mg", "tablet")),
        ("21695-268", "II", "opioid", False, ("hydrocodone/acetaminophen", "5/325 mg", "tablet")),
        (COUGH_SYRUP, "V", "opioid", False, ("codeine/guaifenesin", "10/100 mg/5 mL", "solution")),
        ("12634-975", "V", "opioid", False, ("codeine/acetaminophen", "12/120 mg/5 mL", "solution")),
        ("69442-480", "III", "opioid", False, ("codeine/chlorpheniramine", "14.7/2.8 mg/5 mL", "ER suspension")),
        ("42858-799", "II", "opioid", False, ("morphine", "100 mg", "ER tablet")),
        ("0187-4203", "II", "opioid", False, ("morphine", "10 mg/mL", "solution")),
        ("43093-100", "IV", "opioid", False, ("tramadol", "", "kit")),
        ("10191-1001", "II", "opioid", False, ("morphine", "", "pellet")),
        ("49999-831", "II", "opioid", False, ("fentanyl", "25 mcg/h", "patch")),
        ("0025-0061", "V", "", False, ("diphenoxylate/atropine", "2.5/0.025 mg", "tablet")),
        ("0071-1014", "V", "", False, ("pregabalin", "75 mg", "capsule")),
        ("20482-335", "II", "", False, ("dronabinol", "5 mg/mL", "solution")),
        ("0051-0021", "III", "", False, ("dronabinol", "2.5 mg", "capsule")),
        ("0051-8462", "III", "", False, ("testosterone", "16.2 mg/g", "gel")),
        ("54092-387", "II", "stimulant", False, ("amphetamine", "20 mg", "ER capsule")),
        ("68968-5552", "II", "stimulant", False, ("methylphenidate", "10 mg/9 h", "patch")),
        ("0024-5421", "IV", "", True, ("zolpidem", "10 mg", "tablet")),
        ("0023-6146", "III", "", True, ("butalbital/aspirin/caffeine", "50/325/40 mg", "capsule")),
        ("0088-2219", "", "", False, ("insulin glargine", "100 units/mL", "injection")),
    ],
)
def test_rule_44_the_substance_decides_without_the_optional_columns(
    ndc, schedule, drug_class, is_sedative, composition
):
    blank = {"PHARM_CLASSES": ""} | ({} if ndc == "10191-1001" else {"DEASCHEDULE": ""})
    for drug in (judged(ndc).drug, judged(ndc, **blank).drug):
        assert (drug.schedule, drug.drug_class, drug.is_sedative) == (schedule, drug_class, is_sedative)
        assert drug.composition == composition


def test_the_fda_decides_what_the_regulation_leaves_open():
    paregoric, librax = "50383-855", "0187-4100"
    assert judged(paregoric).drug.schedule == "III"
    exempt = judged(librax)
    assert (exempt.drug.schedule, exempt.drug.drug_class) == ("", "benzodiazepine")
    assert "disagreeing" in kinds(exempt)
    assert judged(librax, DEASCHEDULE="CIV").drug.schedule == "IV"


def test_notes_say_what_was_changed():
    assert ("completed", "Schedule II was added") in judged(OXYCODONE).notes
    assert ("corrected", "Schedule III was corrected to II") in judged("21695-268").notes
    assert "strength" in kinds(judged("12634-616"))
    assert judged("0024-5421").notes == ()


def test_a_schedule_without_a_known_substance_keeps_the_product():
    aspirin = judged("71335-0195")
    assert (aspirin.drug.schedule, kinds(aspirin), is_identified(aspirin.drug)) == ("IV", {"disagreeing"}, False)


@pytest.mark.parametrize("ndc", ["27505-004", "50580-134", "70127-100", "17089-376"])
def test_apomorphine_loperamide_cannabidiol_and_growth_factor_are_not_monitored(ndc):
    assert judged(ndc) == ("not_monitored", None, ())


@pytest.mark.parametrize(
    ("ndc", "changes"),
    [
        ("69152-1111", {}),
        ("69176-100", {}),
        (OXYCODONE, {"SUBSTANCENAME": "ABT-925", "PHARM_CLASSES": ""}),
        ("43093-100", {"NONPROPRIETARYNAME": "tramadoll"}),
        ("43093-100", {"NONPROPRIETARYNAME": "pain reliever", "PROPRIETARYNAME": "Percocet"}),
        ("27505-004", {"SUBSTANCENAME": "EXAMPLAZEPAM"}),
        ("27505-004", {"DEASCHEDULE": "CI"}),
    ],
)
def test_rule_93_what_may_be_controlled_is_never_called_harmless(ndc, changes):
    assert judged(ndc, **changes).verdict == "unknown"


def test_rule_88_only_naloxone_alone_is_hidden():
    narcan = judged("50090-2422").drug
    assert (narcan.is_hidden, narcan.drug_class, narcan.monitoring, narcan.for_animals) == (
        True,
        "",
        "any_supply",
        False,
    )
    assert not judged(SUBOXONE).drug.is_hidden
    half = judged(SUBOXONE, SUBSTANCENAME="NALOXONE", ACTIVE_NUMERATOR_STRENGTH="2", ACTIVE_INGRED_UNIT="mg/1")
    assert (half.drug.is_hidden, half.drug.drug_class) == (False, "opioid")
    assert "disagreeing" in kinds(half)


@pytest.mark.parametrize(
    ("ndc", "quantity", "unit", "days", "mme"),
    [
        (OXYCODONE, "120", "01", 30, "60"),
        ("42806-317", "60", "", 30, "47"),
        (COUGH_SYRUP, "240", "02", 8, "9"),
        ("24510-130", "60", "01", 30, "90"),  # 27 mg of the base are 30 mg of the salt
        ("63459-508", "120", "01", 30, "416"),
        ("20482-002", "30", "01", 30, "36"),
        (PATCH, "10", "01", 30, "60"),
        (PATCH, "15", "01", 30, "60"),  # changed every 48 hours
        (PATCH, "10", "01", 28, "60"),
        (PATCH, "1", "01", 1, "60"),
        (PATCH, "20", "01", 30, "120"),  # two at once
        (PATCH, "1", "01", 30, None),
        (PATCH, "300", "01", 30, None),
        ("49999-833", "10", "01", 30, None),  # the content of a patch, not its rate
        ("65293-011", "1", "01", 1, None),  # a dose on demand
        ("13913-009", "4", "01", 8, None),  # bottles of eight sprays
        ("0409-1134", "20", "02", 20, None),  # an injection
        ("12634-616", "120", "02", 4, None),  # the amount of a dose, listed for the bottle
        (OXYCODONE, "120", "02", 30, None),
        (COUGH_SYRUP, "1", "01", 8, None),
        (OXYCODONE, "12000", "01", 30, None),
        *((OXYCODONE, quantity, "01", 30, None) for quantity in ("0", "-1", "", "NaN", "1e999999")),
        (OXYCODONE, "120", "01", 0, None),
    ],
)
def test_rule_29_daily_dose(ndc, quantity, unit, days, mme):
    assert daily_dose(judged(ndc).drug, quantity, unit, days) == Dose(mme and Decimal(mme))


def test_buprenorphine_is_counted_in_milligrams():
    assert daily_dose(judged(SUBOXONE).drug, "60", "01", 30) == (0, 16)
    assert daily_dose(judged("59011-751").drug, "4", "01", 28) == (0, Decimal("0.24"))
    assert daily_dose(entry("buprenorphine", "300 mg/1.5 mL", "injection"), "1.5", "02", 28) == (0, None)


def test_a_product_has_its_unit():
    assert [get_quantity_unit(judged(ndc).drug) for ndc in (PATCH, COUGH_SYRUP, "0051-8462", "43093-100")] == [
        "each",
        "mL",
        "g",
        "",
    ]


@pytest.mark.parametrize(
    ("ingredient", "strength", "form", "mme"),
    [
        ("Oxycodone HCl", "30MG", "Tablet", "135"),
        ("oxycodone", "5 mg/5 ml", "solution", "4.5"),
        ("oxycodone", "5-325 mg", "tab", "22.5"),
        ("Oxycodone-APAP", "5-325mg", "tab", "22.5"),
        ("Acetaminophen and Codeine Phosphate", "300 mg/30 mg", "tablet", "13.5"),
        ("hydrocodone/acetaminophen", "7.5 mg/325 mg/15 mL", "solution", "1.5"),
        ("morphine", "10 mg per 3 mL", "Oral Solution", "10"),
        ("Fentanyl", "25 µg/hr", "Patch", "540"),  # all nine are worn at once
        ("oxycodone", "5 mg", "solution", None),
        ("oxycodone", "5 mg/5 mL", "tablet", None),
        ("oxycodone", "5 mg/5", "solution", None),
        ("oxycodone", "5-10 mg", "tablet", None),
        ("oxycodone", "5 mg/0 mL", "solution", None),
        ("oxycodone", "5 mg twice", "tablet", None),
        ("oxycodone", "1,5 mg", "tablet", None),
        ("oxycodone", "5 g", "tablet", None),
        ("oxycodone", "5 mg", "gizmo", None),
        ("oxycodon", "5 mg", "tablet", None),
        ("acetaminophen/tramadol", "37.5/325 mg", "tablet", None),
        ("acetaminophen/codeine", "30 mg", "tablet", None),
    ],
)
def test_a_typed_strength_is_understood_whole_or_reported(ingredient, strength, form, mme):
    """Nine units for three days."""
    typed = classify_operator_entry(entry(ingredient, strength, form, "CII", "Opioid"))
    assert (typed.drug.schedule, typed.drug.drug_class) == ("II", "opioid")
    assert daily_dose(typed.drug, "9", "", 3).mme == (mme and Decimal(mme))
    assert ("strength" in kinds(typed)) == (mme is None)


def test_a_strength_without_a_form_is_refused_and_a_stored_one_has_no_dose():
    typed = entry("hydromorphone", "2 mg/mL", "", "CII", "Opioid")
    with pytest.raises(WrongValue) as refused:
        classify_operator_entry(typed)
    assert refused.value.column == "form"
    assert daily_dose(typed, "30", "02", 10).mme is None
    assert classify_operator_entry(entry("hydromorphone", "", "", "CII", "Opioid")).drug.drug_class == "opioid"


def test_typed_schedules_and_classes_are_normalized_or_refused():
    assert [read_schedule(text) for text in ("CII", "c-3", "Schedule iv", "5", " ", "I", "6")] == [
        "II", "III", "IV", "V", "", None, None,
    ]  # fmt: skip
    for wrong, column in ((entry(schedule="VI"), "schedule"), (entry(drug_class="opiod"), "class")):
        with pytest.raises(WrongValue) as caught:
            classify_operator_entry(wrong)
        assert caught.value.column == column
    assert classify_operator_entry(entry("naltrexone", drug_class="Opioid antagonist")).drug.drug_class == "other"
    assert kinds(classify_operator_entry(entry(schedule="II"))) == {"unknown"}


@pytest.mark.parametrize(
    ("old", "schedule", "drug_class", "strength"),
    [
        (
            entry("homatropine methylbromide/hydrocodone", "1.5/5 mg/5 mL", "syrup", "III"),
            "II",
            "opioid",
            "5/1.5 mg/5 mL",
        ),
        (entry("amphetamine/dextroamphetamine", "10/10 mg", "tablet", "II", "stimulant"), "II", "stimulant", "20 mg"),
        (
            entry("butalbital/aspirin/caffeine", "50/325/40 mg", "capsule", "III", "stimulant"),
            "III",
            "",
            "50/325/40 mg",
        ),
        (entry("codeine", "10 mg/5 mL", "syrup", "V"), "V", "opioid", "10 mg/5 mL"),
        (entry("gabapentin", "300 mg", "capsule", "V"), "V", "", "300 mg"),  # as some states have it
        (entry(name="Lemborexant 5 mg"), "IV", "", ""),
    ],
)
def test_a_row_with_only_texts_is_completed(old, schedule, drug_class, strength):
    drug = complete_drug(old)
    assert (drug.schedule, drug.drug_class, drug.composition.strength) == (schedule, drug_class, strength)
    assert complete_drug(drug) == drug


def test_a_loaded_strength_replaces_the_amounts():
    syrup = judged(COUGH_SYRUP).drug
    (changed,), _ = apply_strengths({syrup.ndc: syrup}, {syrup.ndc: Composition("codeine", "1 mg")})
    assert (changed.schedule, daily_dose(changed, "200", "02", 10).mme) == ("V", 3)


@pytest.mark.parametrize(
    ("ingredient", "label", "form", "loaded", "expected"),
    [
        ("buprenorphine/naloxone", "8/2 mg", "film", "2 mg", "2 mg"),
        ("buprenorphine/naloxone", "8/2 mg", "film", "8 mg", "8/2 mg"),
        ("buprenorphine", "20 mcg/h", "patch", "5 mcg/h", "5 mcg/h"),
        ("buprenorphine", "0.02 mg", "patch", "20 mcg/h", "20 mcg/h"),
        ("buprenorphine", "", "film", "2 mg", "2 mg"),
        ("fentanyl", "0.025 mg/h", "patch", "25 mcg/h", "0.025 mg/h"),
        ("oxycodone", "5 mg/5 mL", "solution", "1 mg", "5 mg/5 mL"),
    ],
)
def test_a_loaded_strength_keeps_the_label_only_if_the_amount_is_the_same(ingredient, label, form, loaded, expected):
    listed = replace(judged(PATCH).drug, composition=Composition(ingredient, label, form))
    strength = Composition(ingredient.partition("/")[0], loaded)
    (changed,), _ = apply_strengths({listed.ndc: listed}, {listed.ndc: strength})
    assert changed.composition.strength == expected


@pytest.mark.parametrize("package", ["", "01"])
@pytest.mark.parametrize(
    ("listed", "wrong", "right"),
    [
        (entry("oxycodone", "5 mg", "tablet", "II"), "50 mg", "5 mg"),
        (entry("codeine/guaifenesin", "10/100 mg/5 mL", "syrup", "V"), "10 mg", "2 mg"),
    ],
)
def test_a_corrected_strength_starts_from_the_covered_entry(listed, wrong, right, package):
    listed = complete_drug(replace(listed, ndc="999010001"))
    opioid, ndc = listed.composition.ingredient.partition("/")[0], listed.ndc + package
    covered = {listed.ndc: listed}
    (mistyped,), _ = apply_strengths(covered, {listed.ndc: Composition(opioid, wrong)})
    assert (mistyped.schedule, mistyped.release) != (listed.schedule, listed.release)
    (corrected,), _ = apply_strengths({listed.ndc: mistyped}, {ndc: Composition(opioid, right)}, covered)
    assert corrected == replace(listed, ndc=ndc)


def test_a_loaded_strength_keeps_the_operators_stricter_schedule():
    listed = complete_drug(entry("codeine/acetaminophen", "30/300 mg", "tablet", "III"))
    stricter = replace(listed, schedule="II")
    changed, _ = apply_strengths(
        {listed.ndc: stricter}, {listed.ndc: Composition("codeine", "30 mg")}, {listed.ndc: listed}
    )
    assert changed == [stricter]


def test_a_loaded_strength_keeps_the_sedative_of_a_mixture():
    listed = complete_drug(entry("codeine/butalbital/aspirin/caffeine", "50/50/325/40 mg", "capsule", "III"))
    (changed,), _ = apply_strengths({listed.ndc: listed}, {listed.ndc: Composition("codeine", "30 mg")})
    assert changed.composition == Composition("codeine/butalbital/aspirin/caffeine", "30/50/325/40 mg", "capsule")
    assert (changed.is_sedative, changed.schedule, daily_dose(changed, "60", "01", 30).mme) == (True, "III", 9)


@pytest.mark.parametrize(
    ("listed", "is_sedative"),
    [
        (entry("butalbital/aspirin/caffeine/codeine", "", "capsule", "III"), True),
        (entry(form="capsule", schedule="III", name="Butalbital with codeine"), True),
        (entry("butalbital", "50 mg", "capsule", "III"), False),  # The entry had the wrong drug.
    ],
)
def test_a_mixture_without_strengths_stays_a_sedative(listed, is_sedative):
    (changed,), _ = apply_strengths({listed.ndc: complete_drug(listed)}, {listed.ndc: Composition("codeine", "30 mg")})
    assert (changed.is_sedative, daily_dose(changed, "60", "01", 30).mme) == (is_sedative, 9)
    (repeated,), _ = apply_strengths({listed.ndc: changed}, {listed.ndc: Composition("codeine", "15 mg")})
    assert repeated.is_sedative == is_sedative


@pytest.mark.parametrize(
    ("old", "form", "new", "mme"),
    [
        ("10 mg/5 mL", "oral", "4 mg/mL", 40),
        ("10 mg/5 mL", "", "4 mg/mL", None),
        ("2 mg/mL", "injection", "4 mg/mL", None),
        ("2 mg/mL", "tablet", "4 mg", None),
        ("2 mg", "", "4 mg", None),
    ],
)
def test_a_loaded_strength_stays_per_milliliter_if_the_form_does_not_show_a_liquid(old, form, new, mme):
    listed = complete_drug(entry("morphine", old, form, "II"))
    (changed,), _ = apply_strengths({listed.ndc: listed}, {listed.ndc: Composition("morphine", "4 mg")})
    assert (changed.composition.strength, daily_dose(changed, "300", "02", 30).mme) == (new, mme)


def test_damaged_cells_never_make_a_scheduled_product_harmless():
    chance = random.Random(1308)
    scheduled = [ndc for ndc, row in ROWS.items() if row["DEASCHEDULE"]]
    for _ in range(500):
        ndc, column = chance.choice(scheduled), chance.choice([name for name in ROWS[PATCH] if name != "DEASCHEDULE"])
        text, place = ROWS[ndc][column], chance.randrange(12)
        damaged = chance.choice([None, "", text[:place] + chance.choice(";/,.0 -x") + text[place + 1 :]])
        drug = judged(ndc, **{column: damaged}).drug
        assert drug.schedule, (ndc, column, damaged)
        assert daily_dose(drug, "30", "", 30).mme != 0 or "buprenorphine" in drug.composition.ingredient
