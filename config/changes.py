"""Detect changes to the configuration or its secrets while an agent is running."""

import threading
from collections.abc import Callable
from dataclasses import InitVar, dataclass
from dataclasses import field as dataclass_field
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct, field

from simian_army.core.util.errors import ConfigError, SimianError, UsageError
from simian_army.core.util.log import info, warn

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

EVERY = 2.0
"""Seconds between checks of the configuration file for changes. An edit may restrict faults, so it must apply soon."""


@dataclass(slots=True)
class ConfigWatcher:
    """Watches the configuration file, and calls ``on_change`` after each valid edit.

    An invalid edit is rejected, and the active configuration stays in effect. If the user then undoes that edit,
    ``on_return`` is called.

    Set ``file_is_known`` if the file's current content has already been rejected, to avoid reporting it twice.
    """

    loaded: LoadedConfig
    read: Callable[[Path], LoadedConfig]
    refuse: Callable[[SimianError], None]
    on_change: Callable[[LoadedConfig], None]
    on_return: Callable[[], None]
    file_is_known: InitVar[bool] = False
    _text: bytes | None = dataclass_field(default=None, init=False)
    _is_refused: bool = dataclass_field(default=False, init=False)
    _secrets: SecretReader = dataclass_field(init=False, repr=False)

    def __post_init__(self, file_is_known: bool) -> None:
        self._secrets = SecretReader(self.loaded)
        if file_is_known:
            self._is_refused = True
            self._text = _read(self.loaded.file)

    def run_once(self) -> None:
        """Check once whether the configuration file or its secrets have changed."""
        loaded = self.loaded
        text = _read(loaded.file)
        if text is None or text == self._text:
            self._check_secrets()
            return
        self._text = text
        try:
            changed = self.read(loaded.file)
            _expect_same_key(changed, loaded)
        except (ConfigError, UsageError) as error:
            self._is_refused = True
            self.refuse(error)
            return
        if changed.settings != loaded.settings:  # the digest does not cover secrets, such as the URL of the ledger
            info("the configuration has changed", file=str(loaded.file))
            self.on_change(changed)
        elif self._is_refused:
            self.on_return()
        self._is_refused = False

    def _check_secrets(self) -> None:
        """Call ``on_change``, which restarts the agent, if a secret has changed.

        Secrets that only ``safety.probes`` uses are ignored, because probes reload their own secrets.
        """
        before = self._secrets.loaded
        active = self.loaded.settings
        changed = self._secrets.read()
        if changed is before:  # there is nothing new to load
            return
        try:
            _expect_same_key(changed, self.loaded)
        except UsageError as error:
            self.refuse(error)
            return
        # Compare the settings as if the probes had not changed.
        safety = changed.settings.safety.model_copy(update={"probes": active.safety.probes})
        with_old_probes = changed.settings.model_copy(update={"safety": safety})
        if with_old_probes != active:
            info("secrets have changed", file=str(changed.file))
            self.on_change(changed)


class SecretReader(Struct):
    """Reloads a configuration's secrets whenever their files change. Thread-safe."""

    loaded: LoadedConfig
    _contents: tuple[bytes | None, ...] = ()
    _lock: threading.Lock = field(default_factory=threading.Lock)

    __repr__ = object.__repr__  # the default repr would expose secrets

    def __post_init__(self) -> None:
        self._contents = self._read_files()

    def read(self) -> LoadedConfig:
        """Reload the secret files, and return the updated configuration.

        If a secret file is unreadable or invalid, the previous secrets stay in effect.
        """
        with self._lock:
            contents = self._read_files()
            if contents != self._contents and None not in contents:
                self._contents = contents
                try:
                    self.loaded = self.loaded.with_new_secrets()
                except ConfigError as error:
                    warn("the new secrets are invalid, so the previous ones stay in effect", why=str(error))
            return self.loaded

    def _read_files(self) -> tuple[bytes | None, ...]:
        """Return the content of each secret file, or None for a file that is being replaced."""
        return tuple(map(_read, self.loaded.secrets))


def _expect_same_key(changed: LoadedConfig, loaded: LoadedConfig) -> None:
    """Raise ``UsageError`` if the fleet key has changed.

    The key cannot change while the agent runs. The old key was used to sign the ledger, as well as the annotations and
    tags that record active faults on their targets.
    """
    if changed.settings.key != loaded.settings.key:
        raise UsageError("the fleet key has changed: to use the new key, restart the agent when no fault is active")


def _read(file: Path) -> bytes | None:
    """Return the file's content, or None if it is unreadable, for example while it is being replaced."""
    try:
        return file.read_bytes()
    except OSError:
        return None
