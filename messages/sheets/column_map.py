"""Read a column map: the TOML file that says how another vendor's export names columns and writes dates and values."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

from messages.errors import Invalid
from messages.files.formulas import unescape_formula
from messages.files.tables import Layout, normalize_column_name
from messages.sheets.sheet import Column, Sheet

_KEYS: Final = ("date_format", "two_digit_years", "decimal_mark", "empty", "columns", "values", "defaults")
_ADVICE: Final = (
    "If the file uses different column names, list them in a TOML file under [columns], as our_name "
    '= "Their Name", and pass that file with --columns'
)


@dataclass(frozen=True, slots=True)
class ColumnMap:
    """How a vendor writes a table. Each mapping is keyed by our name for the column.

    Args:
        date_format: a format for ``strptime``.
        columns: the vendor's name for the column.
        values: our value for each of the vendor's values, which are stored in lowercase.
        defaults: the text to use for an empty cell or a missing column.
        empty: the words that mean "empty" in every column. They are case-sensitive, because Null is a surname.
        decimal_mark: a period or a comma. If it is not set, it is inferred from the file.
    """

    date_format: str = ""
    columns: Mapping[str, str] = field(default_factory=dict)
    values: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    defaults: Mapping[str, str] = field(default_factory=dict)
    empty: frozenset[str] = frozenset()
    decimal_mark: str = ""

    def name_of(self, column: str) -> str:
        """Return the name that a column has in the vendor's file."""
        return self.columns.get(column, column)

    def build_layout(self, sheet: Sheet) -> tuple[Layout, Sequence[Column]]:
        """Return the layout of the vendor's file, and our column for each of its cells.

        A column that the map names is required, so that a wrong name does not pass for an empty column.
        """
        required = [
            column
            for column in sheet.columns
            if column.name in self.columns or (column.is_required and column.name not in self.defaults)
        ]
        optional = [column for column in sheet.columns if column not in required]
        # The vendor may use one of our names for something else, such as `state` for a place.
        vendor_names = {normalize_column_name(name) for name in self.columns.values()}
        layout = Layout(
            name=f"a table of {sheet.name}",
            required=tuple(self.name_of(column.name) for column in required),
            optional=tuple(
                f"{column.name} (not mapped)" if normalize_column_name(column.name) in vendor_names else column.name
                for column in optional
            ),
            advice=_ADVICE,
        )
        return layout, (*required, *optional)

    def translate_cells(self, columns: Sequence[Column], cells: Sequence[str]) -> list[str]:
        """Return a row's cells with formula escaping removed, the vendor's values translated, and defaults applied."""
        # An export puts an apostrophe before a cell that a spreadsheet would run as a formula.
        texts = [unescape_formula(cell) for cell in cells] if "'" in "".join(cells) else list(cells)
        if not self.values and not self.defaults:  # The common case, kept fast.
            return ["" if text in self.empty else text for text in texts] if self.empty else texts
        translated = []
        for column, text in zip(columns, texts, strict=True):
            untranslated = "" if text in self.empty else text
            our_values = self.values.get(column.name, {})
            # In a numeric column that has an empty cell, pandas writes the vendor's code 5 as 5.0.
            value = our_values.get(text.casefold(), our_values.get(text.removesuffix(".0"), untranslated))
            translated.append(value or self.defaults.get(column.name, ""))
        return translated


def parse_column_map(document: Mapping[str, Any], sheet: Sheet) -> ColumnMap:
    """Return the map in a TOML document.

    Raises:
        Invalid: it has an unknown key or column, or a value is no text.
    """
    if unknown := [key for key in document if key not in _KEYS]:
        raise Invalid(f"{unknown[0]} is not a known key. The valid keys are {', '.join(_KEYS)}.")
    values: dict[str, dict[str, str]] = {}
    for (*column_path, word), our_value in _walk_strings(document, "values"):
        # Without a column path, the entry is directly under [values], so ``word`` stands where a column belongs. It is resolved
        # first, so that an unknown column is reported ahead of the missing table.
        column = _resolve_column(column_path or [word], sheet, "values")
        values.setdefault(column, {})[word.strip().casefold()] = our_value
        if not column_path:
            raise Invalid(f'values.{word} must be a table, such as [values.role] with MD = "Physician (MD/DO)".')
    return ColumnMap(
        date_format=_parse_date_format(
            document.get("date_format", ""), two_digit_years=document.get("two_digit_years", False)
        ),
        columns={_resolve_column(path, sheet, "columns"): name for path, name in _walk_strings(document, "columns")},
        values=values,
        defaults={_resolve_column(path, sheet, "defaults"): text for path, text in _walk_strings(document, "defaults")},
        empty=_parse_empty_words(document.get("empty", [])),
        decimal_mark=_parse_decimal_mark(document.get("decimal_mark", "")),
    )


def _walk_strings(document: Mapping[str, Any], key: str) -> Iterator[tuple[Sequence[str], str]]:
    """Yield the key path and value of each string in a TOML table. TOML reads ``patient.zip`` as a nested table."""
    tables: list[tuple[tuple[str, ...], Any]] = [((key,), document.get(key, {}))]
    for path, table in tables:  # Nested tables are appended during the loop.
        if not isinstance(table, dict):
            raise Invalid(f"{'.'.join(path)} must be {'a string in quotation marks' if path[1:] else 'a table'}.")
        for name, value in table.items():
            if isinstance(value, str):
                yield (*path[1:], name), value
            else:
                tables.append(((*path, name), value))


def _resolve_column(path: Sequence[str], sheet: Sheet, key: str) -> str:
    if (name := ".".join(path)) not in sheet.header:
        raise Invalid(
            f"[{key}] refers to {name}, which is not a column of {sheet.name}. The columns are: {', '.join(sheet.header)}."
        )
    return name


def _parse_empty_words(setting: Any) -> frozenset[str]:
    words = [setting] if isinstance(setting, str) else setting
    if not isinstance(words, list) or not all(isinstance(word, str) for word in words):
        raise Invalid('empty must be a list of strings, such as ["NULL", "N/A"].')
    return frozenset(word.strip() for word in words)


def _parse_decimal_mark(setting: Any) -> str:
    if setting not in ("", ".", ","):
        raise Invalid('decimal_mark must be "." or ",".')
    return str(setting)


def _parse_date_format(text: Any, *, two_digit_years: Any) -> str:
    """Return the format if a test date survives a round trip. With ``%y``, only dates after 1968 do."""
    if not isinstance(two_digit_years, bool):
        raise Invalid("two_digit_years must be true or false.")
    day = datetime(1990 if two_digit_years else 1950, 11, 23, tzinfo=UTC)
    try:
        if text == "" or datetime.strptime(day.strftime(text), text).replace(tzinfo=UTC) == day:
            return str(text)
    except Exception:  # noqa: BLE001, S110 - strptime also raises the errors of its regular expressions
        pass
    raise Invalid(
        'date_format must include the day, the month and a four-digit year, such as "%d.%m.%Y". For %y, add '
        "two_digit_years = true, which never places a date of birth in the future."
    )
