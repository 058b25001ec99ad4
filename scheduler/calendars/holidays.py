"""Sets of calendar days: annually recurring dates, and public holidays."""

import re
import warnings
from collections.abc import Collection, Iterable, Mapping
from datetime import date
from difflib import get_close_matches
from functools import lru_cache
from typing import Protocol

from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.values import Value, replace
from simian_army.scheduler.windows import ends_of, parse_month

LEAP_YEAR = 2024  # so that 02-29 is accepted
_MONTH_AND_DAY = re.compile(r"(\d{2})-(\d{2})")
_NAMED_MONTH = re.compile(r"([A-Za-z]{3,9}) ?(\d{1,2})|(\d{1,2}) ?([A-Za-z]{3,9})")


class DaySet(Protocol):
    """A set of calendar days in local time, such as a country's public holidays."""

    def has(self, day: date) -> bool:
        """Return whether ``day`` is in the set.

        Raises:
            CalendarError: there is no data for ``day``, for example because that year's holidays are unknown.
        """
        ...

    def name_of(self, day: date) -> str:
        """Return the name of a day in the set, such as a holiday's name, or an empty string if the day has no name."""
        ...


class YearlyRange(Value):
    """An inclusive (month, day) range that recurs yearly.

    If ``last`` precedes ``first``, the range extends into the next year.
    """

    first: tuple[int, int]
    last: tuple[int, int]

    @classmethod
    def parse(cls, text: str) -> YearlyRange:
        """Parse ``12-24``, ``Dec 24`` or ``12-20..01-06``.

        Raises:
            ValueError: the text is not a valid day or range.
        """
        days = [_parse_month_and_day(end, text) for end in ends_of(text)]
        return cls(days[0], days[-1])

    def has(self, day: date) -> bool:
        """Return whether ``day`` is in the range."""
        month_and_day = (day.month, day.day)
        if self.first <= self.last:
            return self.first <= month_and_day <= self.last
        return month_and_day >= self.first or month_and_day <= self.last

    def __str__(self) -> str:
        first, last = (f"{month:02}-{day:02}" for month, day in (self.first, self.last))
        return first if first == last else f"{first}..{last}"


class YearlyDays(Value):
    """A set of days made up of date ranges that repeat every year, such as ``12-20..01-06``."""

    ranges: tuple[YearlyRange, ...]

    def has(self, day: date) -> bool:
        return any(days.has(day) for days in self.ranges)

    def name_of(self, day: date) -> str:
        del day
        return ""

    def __str__(self) -> str:
        return ",".join(str(days) for days in self.ranges)


def _parse_month_and_day(text: str, full_text: str) -> tuple[int, int]:
    month = day = 0
    if match := _MONTH_AND_DAY.fullmatch(text):
        month = int(match[1])
        day = int(match[2])
    elif match := _NAMED_MONTH.fullmatch(text):
        month = parse_month(match[1] or match[4])
        day = int(match[2] or match[3])
    try:
        date(LEAP_YEAR, month, day)
    except ValueError:
        hint = "; a date with a year belongs in `dates`" if re.match(r"\d{4}-", text) else ""
        raise ValueError(
            f"{quoted(full_text)} is not a valid day of the year: use MM-DD, such as 12-24, or a range, such as "
            f"12-20..01-06{hint}"
        ) from None
    return month, day


PUBLIC = ("public",)


class PublicHolidays(Value):
    """The holidays of a country (given as an ISO code) or one of its subdivisions, from the ``holidays`` library.

    ``categories`` lists the types of holiday to include, using the library's names, such as ``public``.
    """

    country: str
    subdivision: str = ""
    categories: tuple[str, ...] = PUBLIC

    def has(self, day: date) -> bool:
        return day in _holidays_by_date(self, day.year)

    def name_of(self, day: date) -> str:
        return _holidays_by_date(self, day.year).get(day, "")

    def __str__(self) -> str:
        """Return a label such as ``holidays DE-BY``."""
        label = f"holidays {self.country}"
        if self.subdivision:
            label += f"-{self.subdivision}"
        if self.categories != PUBLIC:
            label += f" {'+'.join(self.categories)}"
        return label


def holidays_of_parts(public_holidays: PublicHolidays, years: Iterable[int]) -> Mapping[date, Mapping[str, str]]:
    """Return the holidays that only some subdivisions observe, as ``{date: {subdivision code: name}}``."""
    import holidays

    regional: dict[date, dict[str, str]] = {}
    for year in years:
        nationwide = _load_holidays(public_holidays, year)
        for part in holidays.country_holidays(public_holidays.country).subdivisions:
            for day, name in _load_holidays(replace(public_holidays, subdivision=part), year).items():
                if day not in nationwide:
                    regional.setdefault(day, {})[part] = name
    return dict(sorted(regional.items()))


def _holidays_by_date(public_holidays: PublicHolidays, year: int) -> Mapping[date, str]:
    """Return the holidays in the given year.

    Raises:
        CalendarError: the ``holidays`` library has no data for that year.
    """
    names = _load_holidays(public_holidays, year)
    if names:
        return names
    import holidays

    tables = holidays.country_holidays(public_holidays.country)
    is_in_tables = tables.start_year <= year <= tables.end_year
    update = "" if is_in_tables else "update the holidays library, or "
    raise CalendarError(
        f"{public_holidays}: the holidays for {year} are unknown (the data covers {tables.start_year} to "
        f"{tables.end_year}); {update}list the holidays under `days` or `dates`"
    )


@lru_cache(maxsize=256)
def _load_holidays(public_holidays: PublicHolidays, year: int) -> Mapping[date, str]:
    """Load a year's holidays from the ``holidays`` library. The result is empty if it has no data for that year."""
    import holidays

    subdivision = public_holidays.subdivision or None
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # the library warns of years outside its tables
        names = holidays.country_holidays(
            public_holidays.country, subdivision, years=year, expand=False, categories=public_holidays.categories
        )
    return {day: name for day, name in names.items() if day.year == year}


def find_holidays_mistake(public_holidays: PublicHolidays) -> tuple[str, str, str]:
    """Validate the holiday settings and return ``(key, problem, suggestion)``, all empty if the settings are valid."""
    import holidays

    countries = holidays.list_supported_countries()
    if public_holidays.country not in countries:
        message = f"no holiday data is available for country {public_holidays.country!r}"
        suggestion = _suggest_country(public_holidays.country, countries)
        return "country", message, suggestion or "use an ISO country code, such as DE"
    try:
        tables = holidays.country_holidays(public_holidays.country)
    except NotImplementedError as error:
        return "country", str(error), ""
    subdivisions = [*tables.subdivisions, *tables.subdivisions_aliases]
    if public_holidays.subdivision and public_holidays.subdivision not in subdivisions:
        message = f"{public_holidays.subdivision!r} is not a supported subdivision of {public_holidays.country}"
        return "subdivision", message, suggest_or_list(public_holidays.subdivision, subdivisions)
    for category in public_holidays.categories:
        if category not in tables.supported_categories:
            known = sorted(tables.supported_categories)
            message = f"{public_holidays.country} has no holidays in the category {category!r}"
            return "categories", message, suggest_or_list(category, known)
    if not _load_holidays(public_holidays, tables.end_year):
        message = f"no current holiday data is available for {public_holidays.country}"
        return "country", message, "remove `holidays`, and list the holidays under `days` or `dates`"
    return "", "", ""


_CODES = (
    "greatbritain=GB britain=GB holland=NL america=US unitedstatesofamerica=US alg=DZ bul=BG chi=CL crc=CR cro=HR "
    "den=DK ger=DE gre=GR hon=HN ina=ID iri=IR ksa=SA lat=LV mas=MY ned=NL ngr=NG par=PY phi=PH por=PT rsa=ZA slo=SI "
    "sui=CH tpe=TW uae=AE uru=UY vie=VN"
)
OTHER_COUNTRY_NAMES = {
    **dict(pair.split("=") for pair in _CODES.split()),
    "england": "{country: GB, subdivision: ENG}",
    "scotland": "{country: GB, subdivision: SCT}",
    "wales": "{country: GB, subdivision: WLS}",
    "northernireland": "{country: GB, subdivision: NIR}",
}
"""Suggested corrections for common country names that are not valid ISO codes.

The keys include informal names (``holland``), parts of the UK (``wales``) and Olympic codes (``ger``).
"""
CODE_LENGTH = 3  # input this short resembles too many countries for a useful suggestion
CLOSE = 0.8  # minimum similarity (0 to 1) for suggesting a country for a misspelled name


def _suggest_country(country: str, countries: Collection[str]) -> str:
    """Return a "did you mean" hint with the ISO code for an unrecognised ``country`` value.

    For example, ``Germany``, ``de`` and the Olympic code ``GER`` all lead to ``DE``.
    """
    from holidays.registry import COUNTRIES

    if country.upper() in countries:
        return f"did you mean {country.upper()}?"
    letters = _letters(country)
    if letters in OTHER_COUNTRY_NAMES:
        return f"did you mean {OTHER_COUNTRY_NAMES[letters]}?"

    codes_by_name = {}
    for module_name, (class_name, code, *_) in COUNTRIES.items():
        codes_by_name[_letters(module_name)] = code
        codes_by_name[_letters(class_name)] = code
    if letters in codes_by_name:
        return f"did you mean {codes_by_name[letters]}?"

    if len(letters) <= CODE_LENGTH:
        return ""
    matches = get_close_matches(letters, codes_by_name, n=1, cutoff=CLOSE)
    return f"did you mean {codes_by_name[matches[0]]}?" if matches else ""


def _letters(name: str) -> str:
    return "".join(letter for letter in name.casefold() if letter.isalpha())
