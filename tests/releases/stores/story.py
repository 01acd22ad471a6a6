"""What happened to each kept store: an ordinary Monday, and a week later a morning on which no relay ran.

All people are made up. Messages are plain JSON, so every release can read the story.
"""

from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path

FIRST_DAY = datetime(2026, 6, 8, 14, 0, tzinfo=UTC)
LAST_DAY = datetime(2026, 6, 15, 14, 0, tzinfo=UTC)
ADMIN = {"administrator": "admin@example.org"}
PASSWORD, NEW_PASSWORD = "Right-Horse", "Other-Horse"
PHARMACY, PRESCRIBER = "BX1234563", "AS1234563"
OXYCODONE, LORAZEPAM, FROM_DIRECTORY, NOT_LOADED = "00406051201", "00228207801", "99901000101", "99999999999"
ADDED_PUBLISHER = "example-pharmacy"
SEED = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
RECOVERY_CODES = [f"ABCD-EFGH-JKLM-NPQ{letter}" for letter in "ABCDEFGHJK"]
SESSIONS = {name: sha256(name.encode()).hexdigest() for name in ("doctor", "guarded")}
"""By account: its open session. The account ``guarded`` has a second factor, and has used its first recovery code."""
FORMS = {
    "Physician (MD/DO)": {
        "dea_number": PRESCRIBER, "npi": "1234567893", "csp_number": "CSP.0012345", "employer_address": "1 Example Street",
    },
    "Pharmacist": {"employer_address": "1 Example Street"},
    "Prescriber Delegate - Licensed": {},
}  # fmt: skip


def patient(last_name, first_name, born_on, **more):
    place = {"address": "1 EXAMPLE ST", "city": "HARTFORD", "state": "CT", "zip": "06103"}
    return {"last_name": last_name, "first_name": first_name, "date_of_birth": born_on, "gender": "F"} | place | more


FILLS = {
    "RX1": (patient("ROWAN", "JO", "1975-05-06"), OXYCODONE),
    "RX2": (patient("ROWAN", "JO", "1975-05-06"), LORAZEPAM),
    "RX3": (patient("ROWAN", "JO", "1975-05-06", species="02", animal_name="REX"), LORAZEPAM),
    "RX4": (patient("ROWAN", "JO", "1975-05-06", species="02", animal_name="BELLA"), OXYCODONE),
    "RX5": (patient("L'Heureux", "Renee", "1968-03-09"), OXYCODONE),
    "RX6": (patient("L HEUREUX", "RENEE", "1968-03-09"), LORAZEPAM),
    "RX7": (patient("DE LA CRUZ", "ANA", "1990-07-21"), FROM_DIRECTORY),
    "RX8": (patient("DELACRUZ", "ANA", "1990-07-21"), NOT_LOADED),
    # Namesakes whom nobody has told apart.
    "RX9": (patient("GARCIA", "MARIA", "1982-11-02", middle_name="ELENA"), OXYCODONE),
    "RX10": (patient("GARCIA", "MARIA", "1982-11-02", middle_name="SOFIA", address="9 SAMPLE RD"), LORAZEPAM),
    # An administrator merges these two.
    "RX11": (patient("ALDER", "ROBIN", "1980-02-14"), OXYCODONE),
    "RX12": (patient("MAPLE", "ROBIN", "1980-02-14"), OXYCODONE),
    # An administrator tells these two apart.
    "RX13": (patient("SMITH", "PAT", "1955-01-30"), OXYCODONE),
    "RX14": (patient("SMITH", "PAT", "1955-01-30", city="NEW HAVEN", zip="06510"), OXYCODONE),
}
"""By prescription number: the patient and the NDC. Each is 60 units for 30 days, filled on June 5, 2026."""
OTHER = (patient("BEECH", "SAM", "1952-12-03"), LORAZEPAM)


def record(number, person, ndc, **more):
    return {
        "dispenser": {"dea": PHARMACY, "name": "EXAMPLE PHARMACY"}, "patient": person,
        "prescriber": {"dea": PRESCRIBER, "last_name": "BIRCH", "first_name": "KIM"},
        "prescription_number": number, "written_on": "2026-06-05", "refills_authorized": 0, "filled_on": "2026-06-05",
        "fill_number": 0, "product_id": ndc, "quantity": "60", "days_supply": 30, "payment_type": "04",
    } | more  # fmt: skip


def identifying(number):
    """Return the facts by which a portal names the patient of a fill."""
    names = ("last_name", "first_name", "date_of_birth", "gender", "zip", "species")
    return {"facts": {name: value for name, value in FILLS[number][0].items() if name in names}}


def registration(name, role="Pharmacist", **more):
    applicant = {
        "first_name": "Kim", "last_name": "Birch" if name == "doctor" else name.title(), "date_of_birth": "1970-01-31",
        "phone": "860-555-0123", "employer_name": "Example Practice", "license_number": f"PCT.{name}",
    }  # fmt: skip
    return {
        "registration_id": name, "email": f"{name}@example.org", "password": PASSWORD, "role": role,
        "applicant": applicant | FORMS[role], "consent": {"terms_version": "1", "agreed_at": FIRST_DAY.isoformat()},
    } | more  # fmt: skip


def ticket(name, category):
    return {
        "ticket_id": name, "category": category, "requester_name": "Bo Lee", "requester_email": f"{name}@example.org",
        "subject": "A file is refused", "description": "Since this morning.",
    }  # fmt: skip


async def tell(release):
    release.now = FIRST_DAY
    await _first_day(release)
    await _patients(release)
    await release.sweep()
    await release.send_mails()
    release.now = LAST_DAY - timedelta(days=1)
    await _submit(release, "DAY-2", [record("RX19", *OTHER), record("RX20", *OTHER, days_supply=0)])
    await release.send_mails()
    release.now = LAST_DAY
    await release.sweep()
    await _registrations(release)
    await _accounts(release)
    await _help_desk(release)
    await _files(release)
    await _unfinished_messages(release)
    await _sessions(release)
    await _imports(release)
    await release.add_publisher(ADDED_PUBLISHER, PHARMACY)
    await _backlog(release)


async def _apply(release, name, role="Pharmacist", *, verdict="accepted", **more):
    await release.send("registration.submitted", registration(name, role, **more))
    _, token = await release.link(f"{name}@example.org")
    await release.send("registration.email_verified", {"registration_id": name, "token": token})
    for document in ("identity_form", "photo_id"):
        named = {"registration_id": name, "document_id": document}
        file = {"media_type": "application/pdf", "size_bytes": 4821, "sha256": "ab" * 32, "location": f"{name}.pdf"}
        received = {"document": document, "received_at": release.now.isoformat()}
        await release.send("registration.document_received", named | file | received)
        judged = {"verdict": verdict, "deficiencies": [] if verdict == "accepted" else ["signature"]}
        await release.send("approval.document_judged", named | ADMIN | judged)


async def _decide(release, name, decision, **more):
    await release.send("approval.administrator_decided", {"registration_id": name, "decision": decision} | ADMIN | more)


async def _submit(release, transaction, records):
    body = {"transaction": transaction, "created_at": release.now.isoformat(), "records": records}
    await release.send("dispensation.records_submitted", body, sender="gateway")


async def _first_day(release):
    for name in ("doctor", "forgetful", "mover", "moved", "suspended", "revoked", "retired", "lapsed", "changer"):
        await _apply(release, name, "Physician (MD/DO)" if name == "doctor" else "Pharmacist")
        await _decide(release, name, "approve")
    await release.send("registration.submitted", registration("slow"))
    expiring = {"credential": "license", "status": "active", "account_id": "doctor", "expires_on": "2026-06-22"}
    await release.send("credential.changed", expiring | {"as_of": release.now.isoformat()})
    pharmacy = {"dea": PHARMACY, "name": "EXAMPLE PHARMACY", "dispenser_kind": "pharmacy", "submitters": ["gateway"]}
    await release.send("dispenser.registered", pharmacy | {"contact_email": "pharmacy@example.org"})


async def _patients(release):
    await _submit(release, "DAY-1", [record(number, *fill) for number, fill in FILLS.items()])
    await release.project()
    ids = release.told["patient_ids"]
    for number in FILLS:
        answer = await release.send("review.requested", {"requester": "doctor", "patient": identifying(number)})
        ids[number] = answer["result"]["patient_id"]
    for number in ("RX1", "RX3", "RX5", "RX9", "RX12", "RX13"):
        reviewed = {"reviewer": "doctor", "patient": identifying(number), "reviewed_at": "2026-06-04T15:00:00Z"}
        await release.send("review.recorded", reviewed)
    await release.send(
        "patient.merged", {"patient_id": ids["RX11"], "same_as": [ids["RX12"]], "reason": "Married."} | ADMIN
    )
    await release.send("patient.told_apart", {"patient_id": ids["RX13"], "reason": "Two persons."} | ADMIN)
    alert = {"alert_id": "A-1", "author": "doctor", "concern": "misuse", "text": "Asks for early refills."}
    await release.send("patient.alert_posted", alert | {"patient": identifying("RX5")})
    await release.project()
    for number in ("RX1", "RX5", "RX9", "RX11", "RX13"):
        person = {name: FILLS[number][0][name] for name in ("last_name", "first_name", "date_of_birth")}
        await release.report(
            {"request_id": number, "requester": "doctor", "is_current_patient": True, "patient": person}
        )


async def _registrations(release):
    await release.send("registration.submitted", registration("newcomer"))
    await release.send("registration.verification_requested", {"registration_id": "slow"})
    release.told["links"]["registration"] = await release.link("newcomer@example.org")
    await _apply(release, "careless", verdict="deficient")
    for name in ("welcome", "rejected", "asked"):
        await _apply(release, name)
    await _decide(release, "welcome", "approve")
    await _decide(release, "rejected", "reject", reason="The license is unknown.")
    await _decide(release, "asked", "want_information", question="Which license do you hold?")
    await _apply(release, "delegate", "Prescriber Delegate - Licensed", supervisors=["doctor@example.org"])
    refusal = {
        "registration_id": "delegate",
        "supervisor": "doctor@example.org",
        "decision": "refuse",
        "reason": "Unknown.",
    }
    await release.send("approval.supervisor_decided", refusal)


async def _accounts(release):
    await release.send("account.password_reset_requested", {"address": "forgetful@example.org"})
    release.told["links"]["reset"] = await release.link("forgetful@example.org")
    for name in ("mover", "moved"):
        await release.send("account.email_change_requested", {"account_id": name, "new_email": f"{name}@example.net"})
    release.told["links"]["address"] = await release.link("mover@example.net")
    change_id, token = await release.link("moved@example.net")
    await release.send("account.email_change_confirmed", {"change_id": change_id, "token": token})
    await release.send("account.password_set", {"account_id": "moved", "password": NEW_PASSWORD})
    why = ADMIN | {"reason": "See the letter."}
    await release.send("account.suspended", {"account_id": "suspended", "ground": "not_cooperating"} | why)
    await release.send("account.reinstated", {"account_id": "suspended"} | why)
    await release.send("account.revoked", {"account_id": "revoked", "ground": "agreement_breach"} | why)
    await release.send("account.deactivated", {"account_id": "retired", "ground": "left_profession"} | why)
    lapsed = {"credential": "license", "status": "lapsed", "account_id": "lapsed", "as_of": release.now.isoformat()}
    await release.send("credential.changed", lapsed)


async def _help_desk(release):
    await release.send("ticket.opened", ticket("urgent", "critical"), reply_to="amq.gen-kept")
    steps = {
        "answered": {"answer": "Send it again."},
        "recategorised": {"category": "medium", "reason": "There is another way."},
        "escalated": {"target": "state_bureau", "reason": "The line is down."},
        "resolved": {"resolution": "It works again."},
        "closed": {"reason": "Nothing more was heard."},
        "reopened": {"reason": "It is back."},
    }
    for step, fields in steps.items():
        acting = {"ticket_id": step, "actor": "admin@example.org"}
        await release.send("ticket.opened", ticket(step, "high"))
        if step in ("closed", "reopened"):
            await release.send("ticket.resolved", acting | steps["resolved"])
        await release.send(f"ticket.{step}", acting | fields)
    reporter = {"reporter_name": "Bo Lee", "reporter_email": "bo@example.org"}
    await release.send(
        "conduct.reported", {"case_id": "C-1", "what": "suspected_misuse", "text": "Curious."} | reporter
    )
    board = {"agency": "Sample Licensing Board", "agency_email": "board@example.org", "reason": "A license."}
    await release.send("conduct.referred", {"case_id": "C-1", "actor": "admin@example.org"} | board)


async def _files(release):
    await _submit(release, "GOOD", [record("RX21", *OTHER)])
    await _submit(release, "MIXED", [record("RX22", *OTHER), record("RX23", *OTHER, days_supply=0)])
    failed = "refused"
    for name, ends in (("failed.F05.truncated.dat", failed), ("zero_report.clean.week.dat", "done")):
        body = Path("tests/samples/asap", name).read_bytes()
        await release.send(
            "dispensation.file_submitted", body, sender="gateway", ends=ends, content_type="text/x-asap", file_name=name
        )


async def _unfinished_messages(release):
    """Leave messages that wait for a ticket or an account, and dead letters of a broker user whom the settings do not name."""
    answer = {"ticket_id": "late", "actor": "admin@example.org", "answer": "Try again."}
    await release.send("ticket.answered", answer, ends="waiting", message_id="waits-for-ticket")
    await _apply(release, "undecided")
    password = {"account_id": "undecided", "password": NEW_PASSWORD}
    await release.send("account.password_set", password, ends="waiting", message_id="waits-for-account")
    dead = {"sender": "clerk", "ends": "dead"}
    await release.send("ticket.opened", ticket("late", "low"), message_id="dead-ticket", **dead)
    await release.send("registration.submitted", registration("unlucky"), message_id="dead-registration", **dead)
    password = {"account_id": "changer", "password": NEW_PASSWORD}
    await release.send("account.password_set", password, message_id="dead-old-sealing", old_sealing=True, **dead)


async def _sessions(release):
    await _apply(release, "guarded")
    await _decide(release, "guarded", "approve")
    factor = {"seed": SEED, "code": release.code_of(SEED), "recovery_codes": " ".join(RECOVERY_CODES)}
    await release.send("account.factor_added", {"account_id": "guarded"} | factor)
    for name, more in (("doctor", {}), ("guarded", {"code": RECOVERY_CODES[0]})):
        login = {"address": f"{name}@example.org", "password": PASSWORD, "session": SESSIONS[name]}
        await release.send("account.login_attempted", login | more)


async def _imports(release):
    """Bring an account without a password, and the fill RX30 of PAT WILLOW, which is not yet projected."""
    await release.send("import.started", {"what": "accounts", "operator": "operator", "why": "The switch."})
    account = {"account_id": "imported", "email": "imported@example.org", "role": "Pharmacist", "state": "active"}
    account |= {"approved_on": "2021-03-04"} | registration("imported")["applicant"]
    fill = (
        f"PHA***{PHARMACY}~PAT*******WILLOW*PAT****1 EXAMPLE ST**HARTFORD*CT*06103**19700131*F~"
        f"DSP*00*RX30*20260301*0*20260302*0*01*{OXYCODONE}*30*15******04~PRE**{PRESCRIBER}***BIRCH*KIM"
    )
    form = {"version": "4.2", "separator": "*", "terminator": "~", "extracted_at": "2026-06-01T06:00:00Z"}
    for kind, body in (("import.accounts", {"rows": [account]}), ("import.fills", form | {"rows": [fill]})):
        answer = await release.send(kind, body)
        assert answer["result"]["stored"] == 1, answer


async def _backlog(release):
    """Leave two lists in the backlog. The worker died during the first, and the second corrects its fill RX40."""
    lists = {"BACKLOG-1": record("RX40", *OTHER), "BACKLOG-2": record("RX40", *OTHER, status="revise", quantity="20")}
    for transaction, fill in lists.items():
        release.now += timedelta(seconds=1)
        body = {"transaction": transaction, "created_at": release.now.isoformat(), "records": [fill]}
        await release.leave_in_backlog("dispensation.records_submitted", body)
    await release.lose_turn()
