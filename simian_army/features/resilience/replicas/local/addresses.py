"""Find the addresses in a command's environment, arguments and ``.env`` files, and point one of them at the proxy.

Values may contain credentials, so only the names of settings and the addresses themselves are ever reported.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from simian_army.core.model.resilience.addresses import DEFAULT_PORTS
from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.replicas.local.env_files import FileVariables

LOOPBACK = "127.0.0.1"

_LOOPBACK_NAMES = frozenset({"localhost", LOOPBACK, "[::1]", "::1"})
_HOST = r"\[::1\]|[\w.-]{1,253}"
_WITH_PORT = re.compile(rf"(?<![\w.-])({_HOST}):([0-9]{{1,5}})(?![\w.])")
_WITHOUT_PORT = re.compile(
    rf"(?<![\w+])([a-z][a-z0-9]{{0,20}})(?:\+\w{{1,20}})?://(?:[^\s/@]{{0,500}}@)?({_HOST})(?![\w.:@-])"
)
_HOST_KEYWORD = re.compile(rf"(?<![\w-])(?:host|hostaddr|server)=({_HOST})(?![\w.:-])", re.IGNORECASE)
_PORT_KEYWORD = re.compile(r"(?<![\w-])port=([0-9]{1,5})\b", re.IGNORECASE)
_SCHEME = re.compile(r"(?<![\w+])([a-z][a-z0-9]{0,20})(?:\+\w{1,20})?://")
_MYSQL = re.compile(r"mysql|mariadb", re.IGNORECASE)
_TLS = re.compile(r"\b(?:https|rediss|amqps)://|ssl-?mode=(?:require|verify)|\b(?:ssl|tls)=true", re.IGNORECASE)
_PLAIN_HOST = re.compile(rf"{_HOST}|::1")
_PLAIN_PORT = re.compile(r"[0-9]{1,5}")
_PORT_NAME = re.compile(r"(?i:(?<![a-z])(?:pg|db|mysql|redis|mongo|smtp)?port(?![a-z]))|Port(?![a-z])")
"""Matches ``PGPORT``, ``redisPort`` and ``PORT_REDIS``, but neither ``REPORT_TIMEOUT_MS`` nor ``MAX_EXPORT``."""

_NAMED_ARGUMENT = re.compile(r"((?:--|-D)?\w[\w.-]{0,100})=")
_LONG_OPTION = re.compile(r"--[\w.-]{1,100}")
_HOST_WORDS = ("hostname", "host", "address", "addr", "server")
_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_ADDRESS_WORD = re.compile(
    rf"(?:pg|db|mysql|redis|mongo|smtp)?(?:{'|'.join(_HOST_WORDS)}|broker|endpoint|url|uri|dsn)(?:e?s)?"
)
_CREDENTIAL_WORD = re.compile(r"(?:login|user|username|auth|pass|password|passwd|secret|token|key|cred|credential)s?")
_URL_TAIL = re.compile(r"[/?#;&=]")


class Address(NamedTuple):
    """A host and a TCP port."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def canonical(self) -> Address:
        """The address with one spelling for all names of this machine's loopback interface."""
        host = self.host.lower()
        return Address(LOOPBACK if host in _LOOPBACK_NAMES else host, self.port)


class Command(Value):
    """A program with its arguments, its environment, and the variables that it may load from files."""

    words: Sequence[str]
    environment: Mapping[str, str]
    loaded: FileVariables = FileVariables()


class LocalRedirect(Value):
    """A command that connects to the proxy at ``proxy`` instead of ``dependency``.

    - ``places``: names what changed.
    - ``scheme``: that of the dependency's URL, if it has one.
    - ``loses_tls_name``: True if the client uses TLS, and no longer connects by the name on the certificate.
    """

    dependency: Address
    proxy: Address
    command: Command
    places: Sequence[str]
    scheme: str = ""
    loses_tls_name: bool = False


def redirect(command: Command, dependency: Address, proxy: Address) -> LocalRedirect:
    """Replace every mention of a dependency's address. If there is none, the result has no ``places``.

    Raises:
        ConfigError: only files have the address, and the service might load another value from them. Or the
            address was not found, and may be in a file or a line that cannot be read.
    """
    found = _safe_mentions(command, dependency)
    words = list(command.words)
    before = {**command.loaded.values, **command.environment}
    after = dict(before)
    edits = {edit: _proxy_for(each, proxy, before) for each in found for edit in each.edits}
    for edit in sorted(edits, key=lambda edit: -edit.start):  # from the end, so that the positions stay valid
        if isinstance(key := edit.setting.key, int):
            words[key] = edit.apply(words[key], edits[edit])
        else:
            after[key] = edit.apply(after[key], edits[edit])
    changed = {name: value for name, value in after.items() if value != before[name]}
    return LocalRedirect(
        dependency,
        next(iter(edits.values()), proxy),
        replace(command, words=words, environment={**command.environment, **changed}),
        places=list(dict.fromkeys(_place(edit.setting, command) for edit in edits)),
        scheme=next((each.scheme for each in found if each.scheme), ""),
        loses_tls_name=dependency.canonical.host != LOOPBACK and any(_TLS.search(edit.setting.value) for edit in edits),
    )


def addresses_in(command: Command) -> Mapping[Address, str]:
    """Return the addresses that are safe to print and may be dependencies, each with the name of its setting."""
    mentions = _mentions(command, command.loaded.values)
    return {each.address: _place(each.edits[0].setting, command) for each in mentions if each.is_certain}


class _Setting(NamedTuple):
    """A variable's value, or the part of an argument from ``offset`` on. ``key`` is its name or its position."""

    key: str | int
    name: str
    value: str
    offset: int = 0


class _Edit(NamedTuple):
    """The part of a value to replace with a ``template``, which may refer to the proxy's host and port."""

    setting: _Setting
    start: int
    end: int
    template: str

    def apply(self, text: str, proxy: Address) -> str:
        start = self.setting.offset + self.start
        end = self.setting.offset + self.end
        return text[:start] + self.template.format(host=proxy.host, port=proxy.port) + text[end:]


class _Mention(NamedTuple):
    """An address, and how to replace it. Unless it ``is_certain``, it may be part of a password, or mere noise."""

    address: Address
    edits: Sequence[_Edit]
    is_certain: bool = True

    @property
    def scheme(self) -> str:
        edit = self.edits[0]
        schemes: list[str] = _SCHEME.findall(edit.setting.value[: edit.start])
        return schemes[-1] if schemes else ""


def _safe_mentions(command: Command, dependency: Address) -> list[_Mention]:
    """Return the mentions of a dependency that can be replaced without switching the service to another one."""
    loaded = command.loaded

    def find(variables: Mapping[str, str]) -> list[_Mention]:
        return [each for each in _mentions(command, variables) if each.address.canonical == dependency.canonical]

    in_any_file = (each for values in loaded.files.values() for each in find({**loaded.values, **values}))
    names = (edit.setting.name for each in in_any_file for edit in each.edits)
    doubt = next((loaded.doubts[name] for name in names if name in loaded.doubts), None)
    if doubt is None:
        mentions = find(loaded.values)
        if not mentions and (skipped := [*loaded.unreadable, *_unparsed_with(dependency, loaded)]):
            raise ConfigError(skipped[:1])
        return mentions
    if exported := find({}):
        return exported
    raise ConfigError([doubt])


def _unparsed_with(dependency: Address, loaded: FileVariables) -> Iterator[Mistake]:
    """Yield the problem with each line that has the dependency's address, but cannot be parsed."""
    for line in loaded.unparsed:
        mentions = _in_value(_Setting(line.name, line.name, line.text))
        if any(mention.address.canonical == dependency.canonical for mention in mentions):
            yield loaded.doubts[line.name]


def _proxy_for(mention: _Mention, proxy: Address, variables: Mapping[str, str]) -> Address:
    """Keep the name of this machine, so that a certificate still matches."""
    host = mention.address.host
    # MySQL's clients take `localhost` for a Unix socket, so they get the proxy's IP address.
    means_unix_socket = host.lower() == "localhost" and _is_mysql(mention, variables)
    return proxy if mention.address.canonical.host != LOOPBACK or means_unix_socket else Address(host, proxy.port)


def _is_mysql(mention: _Mention, variables: Mapping[str, str]) -> bool:
    """Go by the scheme, or else by the port, the setting's name, or a neighbour such as ``DB_CONNECTION=mysql``."""
    if mention.scheme:
        return bool(_MYSQL.match(mention.scheme))
    setting = mention.edits[0].setting
    prefix = f"{setting.name.partition('_')[0]}_"
    hints = (setting.name, setting.value, *(value for name, value in variables.items() if name.startswith(prefix)))
    return mention.address.port == DEFAULT_PORTS["mysql"] or any(map(_MYSQL.search, hints))


def _place(setting: _Setting, command: Command) -> str:
    file = command.loaded.file_of(setting.name)
    return f"{setting.name} (from {file})" if file else setting.name


def _mentions(command: Command, from_files: Mapping[str, str]) -> Iterator[_Mention]:
    variables = {**from_files, **command.environment}
    # Our own variables hold the options of this command, not settings of the service.
    names = (name for name in variables if not name.startswith("SIMIAN_"))
    settings = [*(_Setting(name, name, variables[name]) for name in names), *_arguments(command.words)]
    for setting in settings:
        yield from _in_value(setting)
        yield from _in_keywords(setting)
    yield from _in_pairs(settings)


def _arguments(words: Sequence[str]) -> Iterator[_Setting]:
    for position, word in enumerate(words[1:], 1):
        is_connection_string = not word.startswith("-") and _PORT_KEYWORD.search(word, 1)
        if (named := _NAMED_ARGUMENT.match(word)) and not is_connection_string:
            yield _Setting(position, named[1], word[named.end() :], named.end())
        else:
            option = words[position - 1]
            yield _Setting(position, option if _LONG_OPTION.fullmatch(option) else f"argument {position}", word)


def _in_value(setting: _Setting) -> Iterator[_Mention]:
    """Yield each ``HOST:PORT``, and each URL that leaves out its scheme's default port."""
    value = setting.value
    is_address = ("://" in value or _names_address(setting.name)) and not setting.name.lower().endswith("_proxy")
    credentials_end = value.rfind("@")
    for found in _WITH_PORT.finditer(value):
        if found[1] in _LOOPBACK_NAMES:
            is_host = is_address or found[0] == value
        else:
            is_host = is_address and not _is_in_url_tail(value, found.start())
        is_certain = is_host and found.start() > credentials_end
        yield _Mention(Address(found[1], int(found[2])), [_Edit(setting, *found.span(), "{host}:{port}")], is_certain)
    for found in _WITHOUT_PORT.finditer(value):
        if port := DEFAULT_PORTS.get(found[1]):
            # Any environment is full of links to websites.
            is_certain = not found[1].startswith("http") and found.start(2) > credentials_end
            yield _Mention(Address(found[2], port), [_Edit(setting, *found.span(2), "{host}:{port}")], is_certain)


def _names_address(name: str) -> bool:
    """Return True for ``AUTH_HOST`` and ``redisUrl``, but not for ``SERVER_LOGIN`` or ``CURL_USER``."""
    for word in map(str.lower, reversed(_WORD.findall(name))):
        if _CREDENTIAL_WORD.fullmatch(word):
            return False
        if _ADDRESS_WORD.fullmatch(word):
            return True
    return False


def _is_in_url_tail(value: str, position: int) -> bool:
    """Return whether a position is in a URL's path or query, where ``bob:1234`` is more likely a login than a host."""
    scheme_end = value.rfind("://", 0, position)
    if scheme_end < 0:
        return value.find("?", 0, position) >= 0
    host_start = max(scheme_end + len("://"), value.rfind("@", 0, position))
    return bool(_URL_TAIL.search(value, host_start, position))


def _in_keywords(setting: _Setting) -> Iterator[_Mention]:
    """Yield the address of a connection string such as ``host=db port=5432``."""
    if (host := _HOST_KEYWORD.search(setting.value)) and (port := _PORT_KEYWORD.search(setting.value)):
        edits = [_Edit(setting, *host.span(1), "{host}"), _Edit(setting, *port.span(1), "{port}")]
        yield _Mention(Address(host[1], int(port[1])), edits)


def _in_pairs(settings: Sequence[_Setting]) -> Iterator[_Mention]:
    """Yield the addresses in separate settings, such as ``DB_HOST`` and ``DB_PORT``.

    A port without a host is taken to be on this machine, which is the default of nearly every client.
    """
    by_name = {setting.name.lower(): setting for setting in settings}
    for port in settings:
        before, word, after = port.name.lower().rpartition("port")
        if not (word and _PLAIN_PORT.fullmatch(port.value)):
            continue
        names = (f"{before}{each}{after}" for each in _HOST_WORDS)
        host = next((by_name[name] for name in names if name in by_name), None)
        edit = _Edit(port, 0, len(port.value), "{port}")
        if host is None:
            if _PORT_NAME.search(port.name):
                yield _Mention(Address(LOOPBACK, int(port.value)), [edit], is_certain=False)
        elif _PLAIN_HOST.fullmatch(host.value):
            yield _Mention(Address(host.value, int(port.value)), [_Edit(host, 0, len(host.value), "{host}"), edit])
