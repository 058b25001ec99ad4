"""The ``simian`` command line: this entry point, one module per command, and shared code in ``common/``."""

import atexit
import codecs
import gc
import io
import sys
from collections.abc import Callable

try:
    import fcntl  # noqa: F401 - like the other POSIX modules that the commands import, Windows lacks it
except ImportError:
    print("simian: Windows is not supported; run this command in WSL (Windows Subsystem for Linux)", file=sys.stderr)
    sys.exit(2)

gc.set_threshold(200_000, 10, 10)  # collect rarely: imports and large lists leave little cyclic garbage
atexit.register(gc.freeze)  # skip the final collection too, since the process is about to exit

from simian_army.cli.commands import app  # noqa: E402 - after the line above
from simian_army.core.model.restricted_operators import OPERATOR_OPTION  # noqa: E402
from simian_army.core.util.environment import configure_libraries  # noqa: E402
from simian_army.core.util.errors import SimianError  # noqa: E402
from simian_army.terminal.output import print_error  # noqa: E402

SESSION_COMMAND = "kubectl-session"
"""The hidden command with which ``kubectl simian`` runs another command here."""


def main() -> None:
    """Run ``simian``."""
    configure_libraries()
    is_restricted = len(sys.argv) == 4 and sys.argv[3].startswith(OPERATOR_OPTION)
    if (len(sys.argv) == 3 or is_restricted) and sys.argv[1] == SESSION_COMMAND:
        from simian_army.cli.kubectl.server import serve_session

        operator = sys.argv[3].removeprefix(OPERATOR_OPTION) if is_restricted else None
        sys.exit(serve_session(sys.argv[2], operator))
    run_program(app)


def run_program(program: Callable[[], object]) -> None:
    """Run a command line. If it fails, print the error and exit with the matching code. Ctrl-C exits with 130."""
    # Python decodes arguments that are not valid UTF-8 to these surrogate code points
    if any("\ud800" <= letter <= "\udfff" for word in sys.argv for letter in word):
        print("simian: the arguments are not valid UTF-8", file=sys.stderr)
        sys.exit(2)
    if isinstance(sys.stdout, io.TextIOWrapper):  # the locale may lack some characters of a name; typer does the same
        is_ascii = codecs.lookup(sys.stdout.encoding).name == "ascii"
        sys.stdout.reconfigure(encoding="utf-8" if is_ascii else None, errors="backslashreplace")
    try:
        program()
    except SimianError as error:
        print_error(error)
        sys.exit(error.exit_code)
    except OSError as error:  # for example, stdout is redirected to a full disk
        print(f"simian: {error.filename or 'standard output'}: {error.strerror or error}", file=sys.stderr)
        sys.exit(1)
    except KeyboardInterrupt:
        sys.exit(130)
