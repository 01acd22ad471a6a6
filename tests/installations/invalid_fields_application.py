"""An application that makes one mistake in each way. It runs with the installed client, and prints what it has caught."""

from pmp_client import Invalid, __version__
from pmp_client.messages.account import AccountLoginAttempted
from pmp_client.messages.history import Criteria
from pmp_client.messages.list import MissingDays
from pmp_client.testing import FakeSyncPublisher
from pydantic import TypeAdapter, ValidationError

FIELDS = {"address": "nobody", "password": "Plain-Secret-99!"}

print(__version__)
FakeSyncPublisher().publish("dispensation.record_submitted", {"days_supply": "none"})  # The workers judge a record.
for mistake in (
    lambda: FakeSyncPublisher().ask("account.login_attempted", FIELDS),
    lambda: AccountLoginAttempted(**FIELDS),
    lambda: AccountLoginAttempted.model_validate(FIELDS),
    lambda: AccountLoginAttempted.model_validate_json('{"address": "bo@example.org", "password": "x", "other": 1}'),
    lambda: Criteria(last_name="", first_name="", date_of_birth="1980-02-14"),
    lambda: TypeAdapter(AccountLoginAttempted).validate_python(FIELDS),  # FastAPI validates a request body in this way.
    lambda: MissingDays.model_validate({}),
):
    try:
        mistake()
    except (Invalid, ValidationError) as error:
        assert "Plain-Secret" not in f"{error} {error!r}" and "nobody" not in f"{error} {error!r}"
        ours = error.faults[-1].field if isinstance(error, Invalid) else "-"
        print(ours, error.errors()[-1]["type"] if isinstance(error, ValidationError) else "-")
