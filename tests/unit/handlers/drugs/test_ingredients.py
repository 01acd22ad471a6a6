"""Drugs are named as on their label, and opioids are counted in morphine milligram equivalents (rule 29)."""

import pytest

from handlers.drugs.ingredients import read_composition
from store.dispensing.drugs import Composition


@pytest.mark.parametrize(
    ("given", "composition"),
    [
        (("OXYCODONE HYDROCHLORIDE", "10", "mg/1", "TABLET"), ("oxycodone", "10 mg", "tablet")),
        (
            ("ACETAMINOPHEN; HYDROCODONE BITARTRATE", "325; 10", "mg/1; mg/1", "TABLET, FILM COATED"),
            ("hydrocodone/acetaminophen", "10/325 mg", "tablet"),
        ),
        (
            ("METHYLPHENIDATE HYDROCHLORIDE", "36", "mg/1", "TABLET, EXTENDED RELEASE"),
            ("methylphenidate", "36 mg", "ER tablet"),
        ),
        (("FENTANYL", "25", "ug/h", "PATCH, EXTENDED RELEASE"), ("fentanyl", "25 mcg/h", "patch")),
        (
            ("CODEINE PHOSPHATE; GUAIFENESIN", "10; 100", "mg/5mL; mg/5mL", "SOLUTION"),
            ("codeine/guaifenesin", "10/100 mg/5 mL", "solution"),
        ),
        (
            (
                "AMPHETAMINE ASPARTATE MONOHYDRATE; AMPHETAMINE SULFATE; DEXTROAMPHETAMINE SACCHARATE; "
                "DEXTROAMPHETAMINE SULFATE",
                "5; 5; 5; 5",
                "mg/1; mg/1; mg/1; mg/1",
                "TABLET",
            ),
            ("amphetamine", "20 mg", "tablet"),
        ),
        (("SODIUM OXYBATE", ".5", "g/mL", "SOLUTION"), ("sodium oxybate", "0.5 g/mL", "solution")),
        (("EXAMPLE", "", "", ""), ("example", "", "")),
        (("", "", "", "KIT"), ("", "", "kit")),
    ],
)
def test_composition_is_read_from_the_fda(given: tuple[str, str, str, str], composition: tuple[str, str, str]) -> None:
    """Salts are left out, the monitored drug stands first, and no short form can be misread."""
    assert read_composition(*given) == Composition(*composition)
