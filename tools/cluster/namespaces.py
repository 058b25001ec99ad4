"""The Linux namespaces that a real node runs in. All of their processes exit together."""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tools.cluster import build, keeper, node_init
from tools.cluster.folder import Folder
from tools.cluster.process import Part, PartDiedError
from tools.cluster.waiting import until

KEEPER = [sys.executable, "-I", "-S", str(Path(keeper.__file__))]


class Namespaces:
    """A new, fully set up group of namespaces. Always call ``close``; if we die first, the keeper closes them.

    ``folder`` is seen by its path from both sides, and is on disk; every other write inside stays inside, in memory.
    """

    def __init__(self) -> None:
        self._folder = Folder()
        self.folder = self._folder.path
        log = self.folder / "keeper.log"
        # what may be on a file system of its own, or in /tmp: a view of the root alone would hide it
        places = (build.cache(), Path(sys.base_prefix), Path(sys.prefix), build.HERE.parents[1])
        shown = dict.fromkeys(place.resolve() for place in places)
        words = [*KEEPER, "keep", str(self.folder), *map(str, shown)]
        with log.open("wb") as out:
            self._keeper = subprocess.Popen(
                words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=out, text=True, start_new_session=True
            )

        def are_furnished() -> bool:
            if self._keeper.poll() is not None:
                raise PartDiedError(f"no namespaces for a node: {log.read_text(errors='replace')[-1500:]}")
            return (self.folder / node_init.READY).exists()

        try:
            assert self._keeper.stdout is not None
            self.pid = int(self._keeper.stdout.readline() or 0)
            until("the namespaces to be furnished", are_furnished, 30, 0.02)
        except BaseException:
            self.close()
            raise

    def run(self, *command: str, seconds: float = 60) -> str:
        """Run a command inside to its end, and return what it prints.

        Raises:
            PartDiedError: the command exited with a non-zero code. The message includes its output.
        """
        done = subprocess.run(self._inside(command), capture_output=True, text=True, timeout=seconds, check=False)
        if done.returncode:
            said = (done.stderr or done.stdout)[-1500:]
            raise PartDiedError(f"{' '.join(command)[:200]} ended with {done.returncode}:\n{said}")
        return done.stdout

    def start(self, name: str, command: Sequence[str], fds: Sequence[int] = ()) -> Part:
        """Start a long-running command inside the namespaces; see ``Part``."""
        return Part(self._inside(command), self.folder / f"{name}.log", fds)

    def close(self) -> None:
        """Stop everything inside the namespaces, and wait until it is gone."""
        for pipe in (self._keeper.stdin, self._keeper.stdout):
            if pipe is not None:
                pipe.close()
        self._keeper.wait(300)  # it deletes the files of all images, which a busy disk may take minutes for
        self._folder.remove()

    def _inside(self, command: Sequence[str]) -> list[str]:
        return [*KEEPER, "enter", self.folder.name, str(self.pid), *command]
