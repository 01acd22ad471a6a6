"""Report fills of women named Dora Quillfeather, and release their records."""

from datetime import date, timedelta

from messages.history import (
    HistoryCopyRequested,
    HistoryPatientAudited,
    HistoryReportCollected,
    HistoryRequestDecided,
    HistoryRequestsListed,
)
from messages.patient import PatientMergeDeclined, PatientToldApart
from tests.helpers.databases import rows
from tests.helpers.histories import a_key
from tests.helpers.treatment_programs import Registry

STORE, OTHER_STORE, STORES_PHONE = "AB1234563", "FE1234563", "8605550100"
DORA = {"first_name": "Dora", "last_name": "Quillfeather", "date_of_birth": date(1980, 1, 1)}
DECISION = {"administrator": "a@example.org", "reason": "The pharmacies were called."}
PERIOD = {"from_on": date(2026, 1, 1), "to_on": date(2026, 6, 14)}


def home(street, zip_code, phone="", **fields):
    return {"PAT12": street, "PAT16": zip_code, "PAT17": phone} | fields


ELM, OAK = home("12 ELM ST", "06103", "8605550142"), home("7 OAK AVE", "06106", "8605550142")
PINE, BAY = home("30 PINE RD", "06901", "2035550177"), home("5 BAY ST", "06902", "2035550177")
HILL = home("88 HILL RD", "06410", "4755550123")
NEAR_PINE, NEAR_OAK = PINE | {"PAT16": "06103"}, OAK | {"PAT16": "06103"}
LICENSE = {"PAT01": "CT", "PAT02": "06", "PAT03": "318274655"}
ANN, BETH = ELM | {"PAT09": "ANN"}, PINE | {"PAT09": "BETH"}
UNLINKED = {
    "two ZIP codes": [ELM, PINE],
    "two moves": [ELM, OAK, PINE, BAY],
    "one ZIP code": [ELM, NEAR_PINE],
    "two ZIP codes, one of them shared": [ELM, NEAR_PINE, HILL],
    "one street": [ELM, home("840 ELM ST", "06103", PINE["PAT17"])],
    "next door": [ELM, home("13 ELM ST", "06103", PINE["PAT17"])],
    "one house number": [ELM, home("12 PINE RD", "06103")],
    "one address in two towns": [ELM, PINE | {"PAT12": ELM["PAT12"]}],
    "two PO boxes": [home("PO BOX 7", "06103"), home("PO BOX 912", "06103")],
    "no street": [ELM, home("HOMELESS", "06103", PINE["PAT17"])],
    "no street links nobody": [ELM, home("HOMELESS", "06103"), NEAR_PINE],
    "the pharmacy's phone": [ELM | {"PAT17": STORES_PHONE}, PINE | {"PAT17": STORES_PHONE}],
}
"""Records of several people, who have a different phone number or none."""


class Office(Registry):
    """Each fill of Dora has its position as the quantity. KIM's request for her is pending."""

    fill_count = 0

    @classmethod
    async def open_for_dora(cls, store):
        office = await cls.begin(store)
        await office.register(STORE, contact_phone=STORES_PHONE)
        await office.register(OTHER_STORE)
        await office.defer("KIM", "Dora", "Quillfeather", "1980-01-01", case_number="C-1", request_id="I")
        return office

    async def add(self, *homes, store=STORE):
        for fields in homes:
            self.fill_count += 1
            await self.fill(store, self.fill_count, patient="DORA", PAT07="QUILLFEATHER", PAT19="F", **fields)
        await self.read_all()

    async def resend(self, position, status, fields):
        await self.fill(STORE, position, patient="DORA", DSP01=status, PAT07="QUILLFEATHER", PAT19="F", **fields)
        await self.read_all()

    async def copy(self, request_id="C", **criteria):
        document = {"kind": "passport", "sha256": 64 * "a"}
        fields = {"request_id": request_id, "patient": DORA | criteria, "identity_document": document}
        return await self.open(HistoryCopyRequested, requester="JO", **fields)

    async def read_request(self, reader="JO"):
        return (await self.open(HistoryRequestsListed, requester=reader, only="I")).requests[0]

    async def approve(self, request_id="I", **fields):
        self.now += timedelta(minutes=1)
        fields |= {"request_id": request_id, "administrator": "a@example.org", "decision": "approve"}
        outcome = await self.send(HistoryRequestDecided(**fields))
        self.now += timedelta(minutes=1)
        return outcome

    async def retrieve(self, request_id="I"):
        return await self.open(HistoryReportCollected, requester="KIM", request_id=request_id)

    async def try_to_retrieve(self):
        return (await self.send(HistoryReportCollected(requester="KIM", request_id="I", answer_key=a_key()))).code

    async def keep_as_one(self, numbers):
        for number in numbers:
            await self.send(PatientMergeDeclined(proposal=number, **DECISION))

    async def separate(self):
        ((key,),) = await rows(self.store, "SELECT DISTINCT patient_key FROM patient_records")
        await self.send(PatientToldApart(patient_id=key, **DECISION))
        await self.read_all()

    async def audit(self, **criteria):
        period = PERIOD | {"to_on": self.now.date()}
        fields = {"patient": DORA | criteria, "period": period, "reason": "The patient asked."}
        return (await self.open(HistoryPatientAudited, requester="JO", **fields)).audit.searches
