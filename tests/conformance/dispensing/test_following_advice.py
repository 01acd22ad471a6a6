"""A pharmacy that does what our replies and the manual say ends its error, and leaves exactly the right fills (rule 47).

With ``ADVICE_HISTORIES=500``, the property plays that many histories instead of a few.
"""

import os
from dataclasses import replace
from random import Random

import pytest

from messages.asap.severities import CHECKS
from messages.form_file import KEY_FIELDS
from tests.conformance.dispensing.entrances import ENTRANCES, Gateway, invent_patient
from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import load_drugs, register
from tests.helpers.reporting_month import fill

MISTAKES = [
    ("R01", {"DSP01": "07"}),
    ("R02", {"DSP02": ""}),
    ("R03", {"DSP05": "20260230"}),
    ("R03", {"PAT18": "none"}),
    ("R04", {"DSP05": "20270602"}),
    ("R04", {"PAT18": "20800101"}),
    ("R05", {"DSP05": "20250602"}),
    ("R05", {"DSP03": "20260603"}),
    ("R07", {"DSP03": "19760529", "DSP05": "19760602"}),
    ("R07", {"PAT18": "20260603"}),
    ("R08", {"DSP06": "x"}),
    ("R09", {"DSP08": "123"}),
    ("R10", {"DSP07": "06", "DSP08": "99999000001"}),
    ("R11", {"DSP09": "0"}),
    ("R12", {"DSP10": "0"}),
    ("R13", {"DSP16": "cash"}),
    ("R13", {"DSP13": "x"}),
    ("R14", {"DSP09": ""}),
    ("R14", {"PAT07": ""}),
    ("R17", {"PRE02": "AB1234567"}),
    ("R17", {"PHA03": "AB1234567"}),
    ("R18", {"PHA01": "", "PHA02": "", "PHA03": ""}),
    ("R19", {"PHA01": "1234567890"}),
    ("R21", {}),
    ("R22", {"PRE02": ""}),
    ("R23", {"PRE01": "", "PRE02": ""}),
    ("R24", {"PAT02": "06"}),
    ("trailer", {}),
]
ROUNDS_MAX = 3
NEW, REVISE, VOID = "00", "01", "02"


@pytest.fixture
async def gateway(store):
    gateway = await Gateway.begin(store)
    await load_drugs(gateway)
    gateway.go_to(3)
    return gateway


def changed(record, **values):
    return replace(record, values=record.values | values)


def spoil_trailer(body):
    return body[: body.rindex(b"TT*")] + b"TT*WRONG*1~"


def invent_dea(seed):
    digits = [int(digit) for digit in f"{seed:06}"]
    return f"BZ{seed:06}{(sum(digits[::2]) + 2 * sum(digits[1::2])) % 10}"


def read_advice(reply):
    """Return the texts of a reply's errors, and of its warnings that a void has missed."""
    if not reply.result:
        return [fault.text for fault in reply.faults]
    faults = reply.result.get("faults") or reply.result.get("warnings") or ()
    return [
        fault.get("message") or fault["text"]
        for fault in faults
        if fault.get("severity") in ("file", "error") or fault["check_id"] == "R29.void"
    ]


class Pharmacy:
    """A pharmacy that spoils one record, and then follows our advice."""

    def __init__(self, gateway, seed):
        self.gateway, self.chance = gateway, Random(seed)
        check, mistake = MISTAKES[seed % len(MISTAKES)]
        self.fails = check == "trailer" or self.chance.random() < 0.15
        self.entrance = "file" if self.fails else self.chance.choice(ENTRANCES)
        self.status = NEW if check == "R21" else self.chance.choice([NEW, NEW, REVISE, VOID])
        self.numbers = {"PHA01": "", "PHA02": "", "PHA03": invent_dea(seed)} if check == "R21" else {}
        self.wrong_numbers = self.numbers | {name: value for name, value in mistake.items() if name.startswith("PHA")}
        self.first = fill(2, number=f"RX{seed}", **invent_patient(seed))
        self.meant = changed(self.first, DSP01=self.status, DSP10="15" if self.status == REVISE else "10")
        self.spoiled = changed(self.meant, **{name: mistake[name] for name in mistake.keys() - self.wrong_numbers})
        self.has_wrong_key = not mistake.keys().isdisjoint(KEY_FIELDS)

    async def play(self):
        """Return the fills that should be active in the end."""
        submit, sent = self.gateway.submit, [self.spoiled]
        if self.status != NEW:
            await submit(self.chance.choice(ENTRANCES), self.first)
        replies = await submit(
            self.entrance, *sent, damage=spoil_trailer if self.fails else bytes, **self.wrong_numbers
        )
        for _ in range(ROUNDS_MAX):
            advice = " ".join(text for reply in replies for text in read_advice(reply))
            if "To register the pharmacy" in advice:
                await register(self.gateway, dea=self.numbers["PHA03"], npi=None, ncpdp=None)
            sent, numbers = self.react(advice, sent)
            if not sent:
                break
            replies = await submit(self.entrance, *sent, **numbers)
        return [] if self.status == VOID else [("2026-06-02", 0, "30", int(self.meant.values["DSP10"]))]

    def react(self, advice, sent):
        """Return the records to send next, and the pharmacy's numbers."""
        if "submit the corrected file" in advice:  # It may repair the record too.
            return self.chance.choice([(sent, self.wrong_numbers), ([self.meant], self.numbers)])
        if "resend the void" in advice:
            staying = [self.meant] if self.status != VOID and "even if it was already accepted" in advice else []
            return [changed(self.meant, DSP01=VOID), *staying], self.numbers
        if not advice or (len(sent) > 1 and "No matching record was found to void" in advice):
            return [], {}  # That void had the values of the original record, as the warning asks.
        if self.status != NEW:
            return [self.meant], self.numbers
        if self.has_wrong_key and self.chance.random() < 0.7:  # The manual changes a key so, with the void first.
            return self.chance.sample([changed(self.spoiled, DSP01=VOID), self.meant], 2), self.numbers
        return [changed(self.meant, DSP01=self.chance.choice([NEW, REVISE]))], self.numbers


async def read_active(gateway, number):
    columns = "filled_on, fill_number, quantity, days_supply"
    query = f"SELECT {columns} FROM dispensations WHERE prescription_number = '{number}' AND state = 'active'"
    return await rows(gateway.store, query)


async def read_awaited(gateway):
    query = "SELECT seq, checks FROM open_errors WHERE corrected_at IS NULL AND problem <> 'missing_days'"
    return await rows(gateway.store, query)


@pytest.mark.long
async def test_following_our_advice_ends_the_error_and_leaves_the_right_fills(gateway):
    failures = []
    for seed in range(int(os.environ.get("ADVICE_HISTORIES", 2 * len(MISTAKES)))):
        before, pharmacy = await read_awaited(gateway), Pharmacy(gateway, seed)
        right = await pharmacy.play()
        left_open = [error for error in await read_awaited(gateway) if error not in before]
        if (active := await read_active(gateway, f"RX{seed}")) != right or left_open:
            story = MISTAKES[seed % len(MISTAKES)], pharmacy.entrance, pharmacy.status, pharmacy.fails
            failures.append(f"{seed}: {story} left {active} and {left_open}")
    assert not failures, "\n".join(failures)
    assert await rows(gateway.store, "SELECT error_no FROM error_subjects") == []


def test_the_mistakes_cover_the_checks_that_reject_a_record():
    rejecting = {name[:3] for name, check in CHECKS.items() if check.severity == "error"}
    assert rejecting - {check for check, _ in MISTAKES} == {"R29", "R37"}  # A sold number, and what only JSON can have.


WRONG_KEYS = [{"DSP09": "0"}, {"DSP05": "20270602"}, {"DSP05": "none"}, {"DSP06": "x"}, {"DSP13": "x"}]


@pytest.mark.parametrize(("entrance", "mistake"), list(zip([*ENTRANCES, *ENTRANCES], WRONG_KEYS, strict=False)))
@pytest.mark.parametrize("is_together", [False, True])
async def test_a_void_cancels_the_rejected_record_that_it_repeats(gateway, entrance, mistake, is_together):
    records = [fill(2, **mistake), fill(2, status=VOID, **mistake), fill(2)]
    if not is_together:
        await gateway.submit(entrance, records.pop(0))
    replies = await gateway.submit(entrance, *records)
    result = replies[-2 if entrance == "single" else 0].result
    assert [fault["check_id"] for fault in result.get("faults") or result["warnings"]][-1] == "R29.canceled"
    assert "resend the void" not in str(result)
    if entrance != "single":
        (counts,) = result["pharmacies"]
        assert (counts["voids_not_found"], counts["valid"], counts["with_errors"]) == (1, 2, is_together)
    assert (len(await read_active(gateway, "RX2")), await read_awaited(gateway)) == (1, [])


@pytest.mark.parametrize("entrance", ["file", "list"])
@pytest.mark.parametrize("is_together", [False, True])
async def test_a_void_may_follow_its_replacement_in_a_submission(gateway, entrance, is_together):
    records = [fill(2, DSP09="0"), fill(2), fill(2, status=VOID, DSP09="0")]
    if not is_together:
        await gateway.submit(entrance, records.pop(0))
    (reply,) = await gateway.submit(entrance, *records)
    assert reply.result["faults"][-1]["check_id"] == "R29.canceled"
    assert (len(await read_active(gateway, "RX2")), await read_awaited(gateway)) == (1, [])


@pytest.mark.parametrize("entrance", ENTRANCES)
@pytest.mark.parametrize("staying", [[fill(2)], []], ids=["dispensed", "canceled"])
async def test_the_advice_about_a_void_after_the_corrected_record_fits_both_truths(gateway, entrance, staying):
    for record in (fill(2, DSP09="0"), fill(2), fill(2, status=VOID, DSP09="0")):
        (reply,) = await gateway.submit(entrance, record)
    assert "should stay on file, even if it was already accepted" in read_advice(reply)[-1]
    assert await read_awaited(gateway)
    await gateway.submit(entrance, fill(2, status=VOID), *staying)
    assert (len(await read_active(gateway, "RX2")), await read_awaited(gateway)) == (len(staying), [])


EARLIER = {
    "nothing": [],
    "stored record": [fill(2)],
    "rejected revision": [fill(2), fill(2, status=REVISE, DSP09="0")],
    "another mistake": [fill(2, PAT18="none")],
}


@pytest.mark.parametrize("earlier", EARLIER.values(), ids=EARLIER)
@pytest.mark.parametrize("is_together", [False, True])
async def test_any_other_void_with_an_invalid_key_is_rejected(gateway, earlier, is_together):
    if earlier and not is_together:
        await gateway.submit("list", *earlier)
    (reply,) = await gateway.submit("list", *(earlier if is_together else []), fill(2, status=VOID, DSP09="0"))
    assert "resend the void, followed by each record" in read_advice(reply)[-1]
    assert await read_awaited(gateway)
