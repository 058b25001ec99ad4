"""Infer a service's programming language, so that advice can leave out the libraries of other languages."""

from collections.abc import Iterable, Mapping
from pathlib import PurePosixPath
from typing import Literal

type Language = Literal["", "Go", "Java", "Node.js", "PHP", "Python", "Ruby", ".NET"]
"""Empty if it is unknown."""

_PROGRAMS: Mapping[Language, str] = {
    "Go": "go",
    "Java": "java mvn mvnw gradle gradlew",
    "Node.js": "node nodejs nodemon npm npx pnpm yarn tsx ts-node",
    "PHP": "php php-fpm frankenphp",
    "Python": "python uv poetry pipenv gunicorn uvicorn hypercorn daphne granian uwsgi flask fastapi celery rq rq",
    "Ruby": "ruby bundle rails rackup puma unicorn sidekiq",
    ".NET": "dotnet",
}

_VARIABLES: Mapping[Language, str] = {
    "Go": "GOLANG_VERSION GOMAXPROCS GOMEMLIMIT",
    "Java": "JAVA_VERSION JAVA_OPTS JAVA_TOOL_OPTIONS SPRING_PROFILES_ACTIVE SPRING_DATASOURCE_URL",
    "Node.js": "NODE_VERSION NODE_ENV NODE_OPTIONS",
    "PHP": "PHP_VERSION",
    "Python": "PYTHON_VERSION PYTHONUNBUFFERED PYTHONPATH DJANGO_SETTINGS_MODULE",
    "Ruby": "RUBY_VERSION RAILS_ENV RACK_ENV",
    ".NET": "DOTNET_VERSION ASPNETCORE_URLS",
}


def infer_language(words: Iterable[str], variables: Iterable[str] = ()) -> Language:
    """Return the only language that the words suggest or, if they suggest none, that the variables do.

    ``words`` are those of a command, or the names of processes. ``variables`` are the names that an image or a manifest
    sets. Do not pass a developer's environment, which describes every language on the machine.
    """
    parts = " ".join(words).split()  # `sh -c` takes a command as one word
    programs = {_program(part) for part in parts}
    languages = _suggested(_PROGRAMS, programs) or _suggested(_VARIABLES, set(variables))
    return languages[0] if len(languages) == 1 else ""


def _program(word: str) -> str:
    """Return a program's name without its directory and version: ``python`` for ``/usr/bin/python3.13``."""
    return PurePosixPath(word).name.lower().rstrip("0123456789.")


def _suggested(signs: Mapping[Language, str], names: set[str]) -> list[Language]:
    return [language for language, known in signs.items() if names.intersection(known.split())]
