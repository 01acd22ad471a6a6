"""Define the public list that describes the program to portals: its roles, password rules and contact (rules 3, 26, 30)."""

from collections.abc import Mapping, Sequence

from handlers.accounts.passwords import list_unmet_requirements
from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import computed_list
from handlers.program.roles import Role
from messages.lists.programme import ListedProgramme, OfferedRole, PasswordRules, Step
from store.accounts import terms
from store.contract import Row


@computed_list(owners.anyone)
async def programme(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedProgramme]:
    """Roles with their fields and steps, the password rules, and the program's contact information."""
    policy = context.policy
    current_terms = await terms.get_current(context.tx, context.today)
    # An empty password meets no requirement, so checking it lists them all.
    password = PasswordRules(
        length_min=policy.password_length_min, needs=list_unmet_requirements("", policy), days=policy.password_days
    )
    description = ListedProgramme(
        office=context.programme.office,
        roles=tuple(map(_describe_role, context.programme.roles)),
        password=password,
        terms_version=None if current_terms is None else current_terms.version,
        time_zone=policy.time_zone,
        veterinarian_report_days=policy.veterinarian_report_days,
        state=policy.state,
        reportable_drugs=policy.reportable_drugs,
    )
    return [description]


def _describe_role(role: Role) -> OfferedRole:
    is_step_required: Mapping[Step, bool] = {
        "documents": role.documents,
        "supervisor": role.supervisor,
        "agency_list": role.agency_list,
        "authorisation": role.authorised,
        "training": role.training,
    }
    steps = tuple(step for step, is_needed in is_step_required.items() if is_needed)
    return OfferedRole(name=role.name, group=role.group, fields=role.fields, steps=steps)
