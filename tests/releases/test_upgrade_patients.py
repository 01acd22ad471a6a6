"""Patients whose keys change with the upgrade keep their ids, reviews and decisions, on both engines."""

import json

import pytest

from tests.releases.stores import story
from tests.releases.stores.copies import upgraded


async def _ask(site, number, request_id, **more):
    names = ("last_name", "first_name", "date_of_birth", "middle_name")
    person = {name: text for name, text in story.FILLS[number][0].items() if name in names}
    question = {"request_id": request_id, "requester": "doctor", "is_current_patient": True, "patient": person}
    return json.loads(await site.ask("history.requested", question | more))


def _numbers(answer):
    return {one["prescription_number"] for one in answer["report"]["fills"]}


@pytest.mark.long
@pytest.mark.parametrize("name", ["format1", "format2"])  # later releases wrote the keys of today
async def test_the_histories_of_a_release_are_corrected(name, empty_store_url, tmp_path):
    async with upgraded(name, empty_store_url, tmp_path) as site:
        early = await _ask(site, "RX5", "early")
        assert "records_pending" in {one["code"] for one in early["report"]["cautions"]}
        await site.project()
        for number, more, right in (
            ("RX5", {}, {"RX5", "RX6"}), ("RX6", {}, {"RX5", "RX6"}), ("RX9", {}, {"RX9"}), ("RX10", {}, {"RX10"}),
            ("RX1", {}, {"RX1", "RX2"}), ("RX3", {"animal": {"name": "Rex"}}, {"RX3"}),
        ):  # fmt: skip
            answer = await _ask(site, number, f"late-{number}", **more)
            assert _numbers(answer) == right
            assert "records_pending" not in {one["code"] for one in answer["report"]["cautions"]}
        ids, now = site.told["patient_ids"], {}
        for number in ids.keys() - {"RX13", "RX14"}:  # these were told apart before
            answer = await site.send(
                "review.requested", {"requester": "doctor", "patient": {"patient_id": ids[number]}}
            )
            now[number] = answer["result"]["patient_id"]
        assert now.pop("RX5") == now.pop("RX6") in (ids["RX5"], ids["RX6"])
        assert now == {number: ids["RX11" if number == "RX12" else number] for number in now}
        missed = {one for (one,) in await site.rows("SELECT patient_id FROM missed_reviews")}
        assert not missed & {ids["RX5"], ids["RX6"]}, "the review of L'Heureux counts for L HEUREUX"
