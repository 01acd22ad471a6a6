"""The list that describes the programme to portals. Everybody may read it (rules 3, 26, 30)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from handlers.accounts.passwords import weaknesses
from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import computed
from handlers.program.roles import Role
from messages.lists.programme import ListedProgramme, OfferedRole, PasswordRules, Step
from store.accounts import terms
from store.contract import Row


@computed(owners.anyone)
async def programme(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedProgramme]:
    """Roles with their fields and steps, the password rules, and the program's contact."""
    policy, current = context.policy, await terms.in_force(context.tx, context.today)
    password = PasswordRules(
        length_min=policy.password_length_min, needs=weaknesses("", policy), days=policy.password_days
    )
    described = ListedProgramme(
        office=context.programme.office,
        roles=tuple(map(_offered, context.programme.roles)),
        password=password,
        terms_version=None if current is None else current.version,
        time_zone=policy.time_zone,
        veterinarian_report_days=policy.veterinarian_report_days,
        state=policy.state,
    )
    return [described]


def _offered(role: Role) -> OfferedRole:
    needs: Mapping[Step, bool] = {
        "documents": role.documents,
        "supervisor": role.supervisor,
        "agency_list": role.agency_list,
        "authorisation": role.authorised,
        "training": role.training,
    }
    steps = tuple(step for step, is_needed in needs.items() if is_needed)
    return OfferedRole(name=role.name, group=role.group, fields=role.fields, steps=steps)
