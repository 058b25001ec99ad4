"""Advice on a weakness, with the library settings that fit a service."""

from collections.abc import Collection, Sequence

from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.languages import Language
from simian_army.features.resilience.planning.libraries import Library
from simian_army.features.resilience.planning.software import Software

SEE_MANUAL = "The manual's page reference/weaknesses.md has the settings for each library."


class Setting(Value):
    """A change that has fixed a weakness in a real failure, for any of the ``libraries``, which ``library`` names.

    ``servers`` limits it to some of the servers that those libraries connect to.
    """

    library: str
    text: str
    libraries: tuple[Library, ...]
    servers: tuple[Software, ...] = ()

    def __str__(self) -> str:
        return f"for {self.library}, {self.text}"


class Advice(Value):
    """The general advice, and the settings that put it into practice. Results store it as one string."""

    text: str
    settings: tuple[Setting, ...] = ()

    def __str__(self) -> str:
        if not self.settings:
            return self.text
        return f"{self.text} What has worked: {'; '.join(map(str, self.settings))}."


def select_advice(
    advice: Advice, language: Language, server: Software | None, listed: Collection[Library] = ()
) -> Advice:
    """Keep the settings for the ``listed`` libraries that may connect to this server, or else those for the language.

    If neither is known, the settings give way to a pointer to the manual.
    """
    used = {library for library in listed if library.fits(language, server)}
    used.difference_update(*(library.pools for library in used))
    languages = {language} if language else {library.language for library in used or listed}
    if advice.settings and not languages:
        return Advice(f"{advice.text} {SEE_MANUAL}")

    def may_use(library: Library) -> bool:
        if used and library.packages:
            return library in used
        return library.language in languages and library.fits(language, server)

    settings = _settings_for(server, advice.settings)
    return Advice(advice.text, tuple(setting for setting in settings if any(map(may_use, setting.libraries))))


def _settings_for(server: Software | None, settings: Sequence[Setting]) -> list[Setting]:
    return [setting for setting in settings if not (server and setting.servers) or server in setting.servers]
