"""Declare the sections of the digest, and list those of all features.

The decorators spell out their options, so that a type checker can check each declaration. ``Section`` describes them.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import cache, wraps

from handlers.digest._context import DigestContext
from handlers.digest._entry import DigestEntry
from handlers.digest._follow_ups import filter_open_tasks
from handlers.digest._rows import SectionRows
from handlers.digest._section import AddDetails, Find, IsSlow, Recheck, Section
from handlers.registry import feature_modules

type _LoadTasks = Callable[[DigestContext], Awaitable[Iterable[DigestEntry]]]

_registered: list[Section] = []


def digest_section(
    place: int,
    title: str,
    to_do: str,
    *,
    key: str = "",
    page: str = "",
    needs_you: bool = True,
    is_listed: bool = True,
    about: str = "",
    is_slow: IsSlow | None = None,
    follow_up: str = "",
    code_descriptions: Mapping[str, str] | None = None,
    is_standing: bool = False,
    add_details: AddDetails | None = None,
    recheck: Recheck | None = None,
    depends_on_reader: bool = False,
    is_for_support_staff: bool = False,
    leads_when_urgent: bool = False,
) -> Callable[[Find], Find]:
    """Register a function that loads the rows of a digest section. It holds tasks, unless an option says otherwise."""

    def register(find: Find) -> Find:
        section = Section(
            place=place,
            title=title,
            to_do=to_do,
            find=find,
            page=page,
            needs_you=needs_you and not is_standing,
            is_listed=is_listed,
            about=about,
            is_slow=is_slow,
            follow_up=follow_up,
            code_descriptions=code_descriptions,
            is_standing=is_standing,
            add_details=add_details,
            recheck=recheck,
            depends_on_reader=depends_on_reader,
            is_for_support_staff=is_for_support_staff,
            declared_key=key,
            leads_when_urgent=leads_when_urgent,
        )
        _registered.append(section)
        return find

    return register


def follow_up_section(
    place: int,
    title: str,
    to_do: str,
    *,
    key: str = "",
    page: str = "",
    about: str = "",
    is_slow: IsSlow | None = None,
    code_descriptions: Mapping[str, str] | None = None,
    stays_done: bool = False,
    is_standing: bool = False,
    add_details: AddDetails | None = None,
) -> Callable[[_LoadTasks], Find]:
    """Register a section of follow-ups. The function returns all tasks, and those that are marked as done are left out.

    A task that still exists 30 days later comes back. With ``stays_done``, only a newer event brings it back.
    """

    def register(load_tasks: _LoadTasks) -> Find:
        name = key or load_tasks.__name__.replace("_", "-")

        @wraps(load_tasks)
        async def find(context: DigestContext) -> SectionRows:
            return await filter_open_tasks(context, name, await load_tasks(context), stays_done=stays_done)

        declare = digest_section(
            place,
            title,
            to_do,
            key=key,
            page=page,
            about=about,
            is_slow=is_slow,
            follow_up=name,
            code_descriptions=code_descriptions,
            is_standing=is_standing,
            add_details=add_details,
        )
        return declare(find)

    return register


@cache
def sections() -> tuple[Section, ...]:
    """Return the sections of the email and the Dashboard, the most urgent first."""
    return tuple(sections_by_key().values())


@cache
def sections_by_key() -> Mapping[str, Section]:
    """Return the sections by their keys."""
    list(feature_modules("digest"))  # Importing each feature's ``digest.py`` registers its sections.
    return {section.key: section for section in sorted(_registered, key=lambda section: section.place)}
