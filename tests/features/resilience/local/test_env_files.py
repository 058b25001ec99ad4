"""Addresses in `.env` files are replaced, but the service is never switched to another database."""

from pathlib import Path

import pytest

from simian_army.core.util.errors import ConfigError
from simian_army.features.resilience.replicas.local.addresses import Address, Command, redirect
from simian_army.features.resilience.replicas.local.env_files import MAX_BYTES, read_env_files

SHOP = "URL=postgres://localhost:5432/shop\n"
OTHER = "URL=postgres://localhost:5432/other\n"
PROXIED = {"URL": "postgres://localhost:40000/shop"}


@pytest.fixture
def environment(tmp_path):
    """Return the variables that the service gets while its database is proxied."""

    def read(files, chosen=(), words=("serve",), **exported):
        for name, content in files.items():
            (tmp_path / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        command = Command(words, exported, read_env_files(tmp_path, list(map(Path, chosen)), words, exported))
        return redirect(command, Address("localhost", 5432), Address("127.0.0.1", 40000)).command.environment

    return read


@pytest.mark.parametrize("name", [".env", ".env.local"])
def test_only_the_changed_variable_is_passed(environment, tmp_path, name):
    assert environment({name: f"SECRET=hunter2\n{SHOP}"}) == PROXIED
    assert (tmp_path / name).read_text() == f"SECRET=hunter2\n{SHOP}"


def test_an_unchanged_host_is_not_passed(environment):
    assert environment({".env": "DB_HOST=localhost\nDB_PORT=5432"}) == {"DB_PORT": "40000"}


@pytest.mark.parametrize(
    "content",
    [
        SHOP.encode("utf-8-sig"),
        SHOP.replace("\n", "\r\n").encode("utf-16"),
        f"# café\n{SHOP}".encode("latin-1"),
        'not a setting\nexport URL = "postgres://localhost:5432/shop"  # the database',
        OTHER + SHOP,
    ],
)
def test_files_work_however_they_were_saved(environment, content):
    assert environment({".env": content}) == PROXIED


def test_exported_variables_win(environment):
    assert environment({".env": SHOP}, URL="postgres://elsewhere/shop") == {"URL": "postgres://elsewhere/shop"}
    assert environment({".env": SHOP, ".env.local": OTHER}, URL="postgres://localhost/shop") == PROXIED


@pytest.mark.parametrize("name", [".env.local", ".env.development", ".env.bench", "dev.env"])
@pytest.mark.parametrize("content", [OTHER, "URL=postgres://elsewhere/shop"])
def test_files_that_disagree_need_a_choice(environment, name, content):
    files = {".env": f"# local\n\n{SHOP}", name: content}
    with pytest.raises(ConfigError, match=r"^\.env:3 URL: .*--env-file") as raised:
        environment(files)
    assert "postgres" not in str(raised.value)
    assert environment(files, chosen=[".env"]) == PROXIED


def test_a_file_that_the_command_names_counts_too(environment):
    words = ["node", "--env-file=dev.env", "server.js"]
    assert environment({"dev.env": SHOP}, words=words) == PROXIED
    with pytest.raises(ConfigError):
        environment({".env": OTHER}, words=words)


@pytest.mark.parametrize(
    ("words", "exported"),
    [
        (["npm", "--prefix=api", "start"], {}),
        (["python", "api/src/app.py"], {}),
        (["sh", "-c", "cd api && npm start"], {}),
        (["dotenv", "-e", "api/.env", "serve"], {}),
        (["serve"], {"DOTENV_CONFIG_PATH": "api/.env"}),
    ],
)
def test_a_file_in_the_services_folder_is_not_overridden(environment, tmp_path, words, exported):
    (tmp_path / "api").mkdir()
    with pytest.raises(ConfigError, match=r"--env-file api/\.env"):
        environment({".env": OTHER, "api/.env": SHOP}, words=words, **exported)
    assert environment({}, chosen=["api/.env"], words=words, **exported) == PROXIED | exported


def test_templates_and_other_variables_may_disagree(environment):
    assert environment({".env": f"{SHOP}DEBUG=0", ".env.local": "DEBUG=1", ".env.example": OTHER}) == PROXIED


def test_a_doubtful_variable_is_left_alone_if_the_address_is_exported(environment):
    files = {".env": f"TEST_{SHOP}", ".env.local": f"TEST_{OTHER}"}
    assert environment(files, URL="postgres://localhost/shop") == PROXIED


@pytest.mark.parametrize(
    ("content", "exported"),
    [
        ("NAME=shop\nURL=postgres://localhost/${NAME}", {}),
        ("URL=postgres://localhost/${NAME:-shop}", {}),
        ("URL=postgres://localhost/${NAME}", {"NAME": "shop"}),
    ],
)
def test_plain_interpolation_is_followed(environment, content, exported):
    assert environment({".env": content}, **exported) == PROXIED | exported


@pytest.mark.parametrize(
    ("content", "exported"),
    [
        ("NAME=shop\nURL=postgres://localhost/${NAME}", {"NAME": "other"}),
        ("NAME=shop\nURL=postgres://localhost/$NAME", {}),
        ("NAME=shop\nURL='postgres://localhost/${NAME}'", {}),
        ("URL=postgres://localhost/${NAME}\nNAME=shop", {}),
        ("URL=postgres://localhost/${NAME}", {}),
        ("NAME=$(whoami)\nURL=postgres://localhost/${NAME}", {}),
    ],
)
def test_ambiguous_interpolation_needs_an_export(environment, content, exported):
    with pytest.raises(ConfigError, match="export URL"):
        environment({".env": content}, chosen=[".env"], **exported)


@pytest.mark.parametrize("chosen", [[], [".env"]])
@pytest.mark.parametrize(
    "line",
    [
        "URL: postgres://localhost/other",
        "export URL: postgres://localhost/other?ssl=no",
        'URL="postgres://localhost/other',
        "URL+=_other",
        "declare -x URL=postgres://localhost/other",
        "unset URL",
    ],
)
def test_an_unparsed_line_is_a_doubt_about_its_variable(environment, line, chosen):
    with pytest.raises(ConfigError, match=r"^\.env:3 URL: ") as raised:
        environment({".env": f"{SHOP}\n{line}\n"}, chosen)
    assert "postgres" not in str(raised.value)
    assert environment({".env": f"{SHOP}{line.replace('URL', 'OTHER')}"}, chosen) == PROXIED


def test_a_line_that_a_stray_quote_swallows_is_a_doubt(environment):
    with pytest.raises(ConfigError, match=r"^\.env:3 URL: "):
        environment({".env": f'{SHOP}NAME="shop\nURL="postgres://localhost/other"'})


def test_a_reference_to_an_unparsed_variable_is_a_doubt(environment):
    with pytest.raises(ConfigError, match="export URL"):
        environment({".env": "NAME: other\nURL=postgres://localhost/${NAME:-shop}"})


def test_a_virtual_environment_is_not_a_file(environment, tmp_path):
    (tmp_path / ".env").mkdir()
    assert environment({".env.local": SHOP}) == PROXIED


@pytest.mark.parametrize("files", [{}, {"dev.env": b"#" * (MAX_BYTES + 1)}, {"dev.env": b"\0\1"}])
def test_an_unusable_chosen_file_is_an_error(environment, files):
    with pytest.raises(ConfigError, match=r"dev\.env"):
        environment(files, chosen=["dev.env"])


@pytest.mark.parametrize(
    ("content", "error"),
    [
        pytest.param(SHOP + "#" * MAX_BYTES, r"^\.env: .*128 KiB", id="oversized"),
        pytest.param("URL: postgres://localhost/shop", r"^\.env:1 URL: ", id="unparsed"),
    ],
)
def test_what_hides_the_address_is_named(environment, content, error):
    with pytest.raises(ConfigError, match=error):
        environment({".env": content})
    assert environment({".env": content}, URL="postgres://localhost/shop") == PROXIED


def test_interpolation_is_limited_in_total(environment, tmp_path):
    references = "".join(f"COPY_{number}=${{LARGE}}\n" for number in range(200))
    assert environment({".env": f"LARGE={'x' * 50_000}\n{references}{SHOP}"}) == PROXIED
    values = read_env_files(tmp_path, [], ["serve"], {}).values
    assert sum(map(len, values.values())) < 3 * MAX_BYTES


def test_a_value_with_too_many_references_needs_an_export(environment):
    with pytest.raises(ConfigError, match="100 references"):
        environment({".env": SHOP.strip() + "${" * 1000})
