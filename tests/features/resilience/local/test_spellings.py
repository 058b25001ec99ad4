"""`simian test` accepts common spellings of its arguments, or prints the corrected command."""

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.features.resilience.actions.spellings import normalise
from simian_army.features.resilience.planning.options import TestOptions


def local(command=("true",), **typed):
    return normalise(TestOptions(command=command, **typed))


@pytest.mark.parametrize(
    ("typed", "route", "port"),
    [
        ("http://localhost:3000/products?page=2", "/products?page=2", "3000"),
        ("http://[::1]:3000", "/", "3000"),
        ("localhost:3000/products", "/products", "3000"),
        ('POST http://127.0.0.1:3000/orders {"id": 1}', 'POST /orders {"id": 1}', "3000"),
        ("/go?to=http://shop.example", "/go?to=http://shop.example", ""),
    ],
)
def test_a_loopback_url_gives_the_path_and_the_port(typed, route, port):
    options = local(request=[typed])
    assert (options.request, options.port) == ((route,), port)


@pytest.mark.parametrize(
    ("typed", "address"),
    [
        ("6379", "localhost:6379"),
        ("redis://localhost", "localhost:6379"),
        ("postgresql+asyncpg://ann:hun/ter@2@db:6432/shop", "db:6432"),
        ("jdbc:mysql://127.0.0.1/shop?password=hunter2", "127.0.0.1:3306"),
    ],
)
def test_a_dependency_may_be_a_url_or_a_port(typed, address):
    assert local(optional=[typed]).optional == (address,)


@pytest.mark.parametrize(
    "typed",
    [
        {"dependency": ["unknown://ann:hunter2@db"]},
        {"dependency": ["postgres://ann:hunter2"]},
        {"dependency": ["postgres://db/shop?password=x@hunter2"]},
        {"dependency": ["mongodb://ann:hunter2@a:1,b:2"]},
        {"request": ["http://ann:hunter2@localhost:3000/"]},
        {"request": ["https://shop.example/?token=hunter2"]},
        {"request": ["http://localhost:3000/"], "port": "8000"},
        {"request": ["slow"], "header": {"Token": "hunter2"}, "command": ["true", "--password", "hunter2"]},
        {"command": ["URL=redis://:hunter2@localhost", "true"]},
    ],
)
def test_errors_show_no_password(typed):
    with pytest.raises(UsageError) as raised:
        local(**typed)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    ("typed", "corrected"),
    [
        ({"request": ["slow"], "dry_run": True}, "simian test --request /slow --dry-run -- true"),
        ({"command": ["FOO=a b", "gunicorn", "app:app"]}, "FOO='a b' simian test -- gunicorn app:app"),
        ({"command": ["npm run dev"]}, "simian test -- npm run dev"),
        ({"command": ["cd web && npm start"]}, "simian test -- sh -c 'cd web && npm start'"),
        ({"workload": "http://localhost:3000/a", "command": []}, "simian test --request /a --port 3000 -- COMMAND"),
    ],
)
def test_other_forms_get_the_corrected_command(monkeypatch, typed, corrected):
    monkeypatch.setattr("simian_army.core.util.printed_commands._program", lambda: "simian")
    with pytest.raises(UsageError) as raised:
        local(**typed)
    assert f"`{corrected}`" in str(raised.value)
