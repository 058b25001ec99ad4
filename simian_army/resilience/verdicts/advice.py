"""Advice on a weakness, with the library settings that fit a service."""

from __future__ import annotations

from simian_army.core.values import Value
from simian_army.resilience.planning.languages import Language
from simian_army.resilience.planning.software import Software


class Setting(Value):
    """A change that has fixed a weakness in one library. Empty ``languages`` or ``servers`` stand for all."""

    library: str
    text: str
    languages: tuple[Language, ...] = ()
    servers: tuple[Software, ...] = ()

    def __str__(self) -> str:
        return f"for {self.library}, {self.text}"

    def fits(self, language: Language, server: Software | None) -> bool:
        """Return whether a service may use this library. An unknown language or server excludes nothing."""
        fits_language = not (language and self.languages) or language in self.languages
        fits_server = not (server and self.servers) or server in self.servers
        return fits_language and fits_server


class Advice(Value):
    """The general advice, and the settings that put it into practice. Results store it as one string."""

    text: str
    settings: tuple[Setting, ...] = ()

    def __str__(self) -> str:
        if not self.settings:
            return self.text
        return f"{self.text} What has worked: {'; '.join(map(str, self.settings))}."
