"""Portal, report, console, API guide and emails get their colors and type from one theme."""

import re
from pathlib import Path

import pytest
from starlette.applications import Starlette

from frontends.console.app import console_app
from frontends.http_api.guide.pages import guide_routes
from frontends.patient_report.page import report_page
from notifier.render import build_preview
from notifier.styles import mail_styles, theme
from tests.helpers.console import site_of
from tests.helpers.sample_reports import report
from tests.helpers.web import Browser
from workers import factory
from workers.settings import load_settings

ROOT = Path(__file__).parents[3]
SHEETS = [file for package in ("frontends", "notifier") for file in sorted((ROOT / package).rglob("*.css"))]


@pytest.mark.parametrize("sheet", [file for file in SHEETS if file.name != "theme.css"], ids=lambda file: file.name)
def test_no_other_sheet_has_a_color_or_a_font_for_text(sheet):
    rules = sheet.read_text()
    assert set(re.findall(r"var\((--[\w-]+)", rules)) <= set(re.findall(r"(--[\w-]+):", theme()))
    on_screen = re.split(r"@page|@media print ?\{", rules)[0].replace("#000a", "")  # paper, and a dialog's shadow
    assert re.findall(r"#[0-9a-f]{3,8}\b|rgba?\(|sans-serif", on_screen) == []


def test_mail_programs_get_plain_values():
    assert re.findall(r"var\(|\drem|:root", mail_styles()) == []


async def test_each_surface_has_the_theme_and_the_programs_name():
    settings = load_settings(programme_name="Elm & Oak PMP")
    pages = [report_page(report(), programme_name=settings.programme_name)]
    assert theme() in pages[0]
    for app in console_app(site_of(None, settings)), Starlette(routes=list(guide_routes(settings.programme_name))):
        browser = Browser(app)
        pages.append((await browser.get("/")).text)
        assert (await browser.get("/static/pmp.css")).text.startswith(theme())
    pages.append(build_preview(factory.build_renderer(settings).preview("account.locked")).html)
    for page in pages:
        assert re.search(r'class="brand"[^>]*>([^<]*)', page)[1] == "Elm &amp; Oak PMP"
