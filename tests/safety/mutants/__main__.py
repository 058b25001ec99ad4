"""`make mutants`: invert each comparison in ``safety/`` and ``scheduler/fire_times.py``, and check that a test fails.

``make mutants MODULES="simian_army.safety.halt simian_army.safety.recovery"`` limits the run to those modules.
"""

import hashlib
import json
import os
import sys
from pathlib import Path

from tests.safety.mutants.flips import Flip, flips
from tests.safety.mutants.running import Job, file_of, noticed

SURVIVORS = Path("tests/safety/mutants/survivors.md")
KNOWN = Path("build/mutants.json")
"""The flips that were noticed, with the version of their module, so that a run that was broken off goes on."""
QUICK = ("-m", "not slow and not real")
ORACLE = ("tests/safety/oracle/test_oracle.py", "-k", "the_guards_and_the_oracle")


def modules() -> list[str]:
    """Return the modules whose comparisons are flipped."""
    guards = sorted(f"simian_army.safety.{path.stem}" for path in Path("safety").glob("[a-z]*.py"))
    return [*guards, "simian_army.scheduler.fire_times"]


def rounds(module: str) -> tuple[tuple[str, ...], ...]:
    """Return the tests beside it that import it; then, of guards, the oracle; then all tests of its folder."""
    folder = Path("tests", module.split(".")[1])
    near = [str(path) for path in sorted(folder.glob("test_*.py")) if f"from {module} import" in path.read_text()]
    first = ((*near, *QUICK),) if near else ()
    return (*first, *([ORACLE] if module.startswith("simian_army.safety.") else []), (str(folder), *QUICK))


def survivors(names: list[str], workers: int) -> list[Flip]:
    """Return the flips that no test notices."""
    sources = {name: Path(file_of(name)).read_text() for name in names}
    versions = {name: hashlib.sha256(source.encode()).hexdigest() for name, source in sources.items()}
    known: dict[str, str] = json.loads(KNOWN.read_text()) if KNOWN.exists() else {}
    found = [flip for name in names for flip in flips(name, sources[name])]
    todo = [flip for flip in found if known.get(str(flip)) != versions[flip.module]]
    print(f"{len(todo)} of {len(found)} flips to try", flush=True)
    unnoticed = []
    jobs = [Job(flip.module, flip.make_tree(), rounds(flip.module)) for flip in todo]
    for number, is_noticed in noticed(jobs, workers):
        flip = todo[number]
        print(f"{'noticed' if is_noticed else 'SURVIVED'} {flip}", flush=True)
        if is_noticed:
            known[str(flip)] = versions[flip.module]
            KNOWN.parent.mkdir(exist_ok=True)
            KNOWN.write_text(json.dumps(known))
        else:
            unnoticed.append(flip)
    return unnoticed


def main(names: list[str]) -> int:
    """Return 1 if a survivor is not explained, or tests fail as it is."""
    os.environ["SIMIAN_SCENES"] = "3000"  # of the oracle, when the tests beside the module did not notice
    sys.path.insert(0, ".")
    workers = int(os.environ.get("WORKERS", "2"))
    tests = sorted({one for name in names for one in rounds(name)})
    if failing := [
        tests[number] for number, fails in noticed([Job("", None, (one,)) for one in tests], workers) if fails
    ]:
        print(f"the tests fail as it is: {failing}")
        return 1
    explained = SURVIVORS.read_text()
    silent = [flip for flip in survivors(names, workers) if str(flip) not in explained]
    for flip in silent:
        print(f"add to {SURVIVORS}, with a reason: {flip}")
    return 1 if silent else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:] or modules()))
