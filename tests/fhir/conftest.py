"""Provide the FHIR front and the portal before the real handlers, all in this process."""

import json
from contextlib import nullcontext
from dataclasses import dataclass

import httpx2
import pytest
from starlette.applications import Starlette

from frontends.http_api.fhir_routes import mount_fhir_routes
from messages.dispensation import DispensationRecordSubmitted
from messages.values.identifier_systems import NPI
from notifier.pages import page_url_builder
from tests.helpers.records import know_drugs, record
from tests.portal.in_process import URL, Portal, portal_in

ROBIN = {"name": [{"family": "Example", "given": ["Robin"]}], "birthDate": "1980-01-01"}


@dataclass
class Ehr:
    """A health record system. It also stands for the entrance, whose logins need a broker."""

    portal: Portal
    doctor: object
    has_portal: bool = True
    count: int = 0

    async def login(self, _):
        return self.portal.site.publisher

    def sending(self, _):
        return nullcontext(self.portal.site.publisher)

    async def post(self, body, **headers):
        app = Starlette(
            routes=[mount_fhir_routes(self, self.portal.store, page_url_builder(URL, {}) if self.has_portal else None)]
        )
        async with httpx2.AsyncClient(
            transport=httpx2.ASGITransport(app), base_url="https://pmp.example.org"
        ) as client:
            return await client.post("/fhir/Patient/$pdmp-history", content=body, headers=headers)

    def question(self, user=None, more=None, **patient):
        user = user or {"identifier": [{"system": NPI, "value": self.doctor.form["npi"]}]}
        given = {"patient": ROBIN | patient, "authorized-practitioner": user} | (more or {})
        parameters = [{"name": name, "resource": resource} for name, resource in given.items()]
        return json.dumps({"resourceType": "Parameters", "parameter": parameters}).encode()

    async def ask(self, user=None, more=None, **patient):
        reply = await self.post(self.question(user, more, **patient))
        assert reply.status_code == 200, reply.text
        return reply.json()

    async def fill(self, **fields):
        """Report a fill of today, and return the pharmacy's answer."""
        self.count += 1
        body = record(f"RX{self.count}", filled_on=self.portal.today, **fields)
        return await self.portal.does(DispensationRecordSubmitted, **body)


@pytest.fixture
async def ehr(tmp_path, store_url):
    """A site may accept an NPI with a wrong check digit, or a prescriber with a license only, and this one does."""
    programme = {"check_severities": {"R19": "warning", "R23": "warning"}}
    async with portal_in(tmp_path, store_url, programme=programme) as portal:
        await know_drugs(portal.store)
        yield Ehr(portal, await portal.person())
