"""Name the positions of the ASAP fields that the checks read.

A segment is split into a list whose item 0 is the segment's ID, so a field's number is also its index. For example, the date
filled is DSP05, and ``dsp[DSP_DATE_FILLED]`` is its value. The positions are the same in every supported version.
"""

from typing import Final

# The PHA segment (pharmacy)
PHA_NPI: Final = 1
PHA_NCPDP: Final = 2
PHA_DEA: Final = 3
PHA_NAME: Final = 4

# The PAT segment (patient)
PAT_ID_JURISDICTION: Final = 1
PAT_ID_TYPE: Final = 2
PAT_ID: Final = 3
PAT_ADDITIONAL_ID_TYPE: Final = 5
PAT_ADDITIONAL_ID: Final = 6
PAT_LAST_NAME: Final = 7
PAT_FIRST_NAME: Final = 8
PAT_MIDDLE_NAME: Final = 9
PAT_STATE: Final = 15
PAT_ZIP: Final = 16
PAT_DATE_OF_BIRTH: Final = 18
PAT_SPECIES: Final = 20
PAT_FOREIGN_COUNTRY: Final = 22
PAT_ANIMAL_NAME: Final = 23
PAT_NAMES: Final = slice(7, 12)  # last, first and middle name, prefix and suffix

# The DSP segment (dispensation)
DSP_STATUS: Final = 1
DSP_PRESCRIPTION_NUMBER: Final = 2
DSP_DATE_WRITTEN: Final = 3
DSP_REFILLS_AUTHORIZED: Final = 4
DSP_DATE_FILLED: Final = 5
DSP_FILL_NUMBER: Final = 6
DSP_PRODUCT_ID_TYPE: Final = 7
DSP_PRODUCT_ID: Final = 8
DSP_QUANTITY: Final = 9
DSP_DAYS_SUPPLY: Final = 10
DSP_PARTIAL_FILL: Final = 13
DSP_PHARMACIST_NPI: Final = 14
DSP_DATE_SOLD: Final = 17
DSP_RXNORM_TYPE: Final = 18
DSP_RXNORM_CODE: Final = 19
DSP_ERX_REFERENCE: Final = 20
DSP_ERX_ORDER: Final = 21

# The PRE segment (prescriber)
PRE_NPI: Final = 1
PRE_DEA: Final = 2
PRE_DEA_SUFFIX: Final = 3
PRE_LICENSE: Final = 4
PRE_LAST_NAME: Final = 5
PRE_FIRST_NAME: Final = 6

# The CDI segment (ingredient of a compound)
CDI_SEQUENCE_NUMBER: Final = 1
CDI_PRODUCT_ID_TYPE: Final = 2
CDI_PRODUCT_ID: Final = 3
CDI_QUANTITY: Final = 4

# The AIR segment (additional information, such as who picked up the drug)
AIR_SERIAL_STATE: Final = 1
AIR_SERIAL_NUMBER: Final = 2
AIR_PICKUP_ID_JURISDICTION: Final = 3
AIR_PICKUP_ID_TYPE: Final = 4
AIR_PICKUP_ID: Final = 5
