"""Define the form field for a prescriber's specialty.

Prescribers are compared with peers whose specialty has the same text, so the field suggests common spellings (rule
128).
"""

from typing import Final

from frontends.portal.fields import Text

_COMMON: Final = (
    "Addiction medicine", "Anesthesiology", "Cardiology", "Dermatology", "Emergency medicine", "Endodontics",
    "Family medicine", "Gastroenterology", "General dentistry", "General surgery", "Geriatric medicine",
    "Hematology and oncology", "Hospice and palliative medicine", "Hospital medicine", "Internal medicine", "Neurology",
    "Neurosurgery", "Obstetrics and gynecology", "Ophthalmology", "Oral and maxillofacial surgery", "Orthopedic surgery",
    "Otolaryngology", "Pain medicine", "Pediatrics", "Periodontics", "Physical medicine and rehabilitation",
    "Plastic surgery", "Podiatry", "Psychiatry", "Rheumatology", "Sleep medicine", "Urgent care", "Urology",
)  # fmt: skip
SPECIALTY: Final = Text(
    "specialty", "Specialty", hint="Start typing and select from the list, or enter your own.", suggestions=_COMMON
)
