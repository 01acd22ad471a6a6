"""The keys of the Dashboard's sections are public."""

from handlers.digest import sections_by_key


def test_every_section_declares_its_key():
    assert [section.title for section in sections_by_key().values() if not section.declared_key] == []
