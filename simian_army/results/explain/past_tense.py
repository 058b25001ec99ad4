"""Show a stored observation as history.

A cause is worded while it holds, for the progress of a run, and is stored in the same words. Later, it would read like
a claim about the present. Only whole phrases of our own are rewritten, so what Kubernetes or AWS said stays as it was.
"""

import re

_PHRASES = {
    "fits on no node. The scheduler reports": "found no node with room. The scheduler reported",
    "cannot pull its image": "could not pull its image",
    "cannot start: ": "could not start: ",
    "cannot start container": "could not start container",
    "cannot run the command of": "could not run the command of",
    "cannot be scheduled: ": "could not be scheduled: ",
    "cannot be created, because": "could not be created, because",
    "is in a crash loop": "was in a crash loop",
    "is running, but": "was running, but",
    "is running but not ready": "was running but not ready",
    "is still terminating": "was still terminating",
    "is still running its init": "was still running its init",
    "is still waiting for a lifecycle": "was still waiting for a lifecycle",
    "waits for its readiness gate": "waited for its readiness gate",
    " fails its ": " failed its ",
    " rejects it": " rejected it",
    "it violates the Pod Security": "it violated the Pod Security",
    " are ready": " were ready",
    " are healthy": " were healthy",
    " are running": " were running",
    # Earlier releases stored these in a game day's result, with their advice.
    "is still failing, so end that outage first": "was still failing at the end",
    "are still failing": "were still failing",
}
_PRESENT = re.compile("|".join(map(re.escape, _PHRASES)))
_REVERT_ALL = re.compile(r"; revert them with `[^`]*`")


def in_past_tense(text: str) -> str:
    """Return a stored text without its claims about the present."""
    return _PRESENT.sub(lambda phrase: _PHRASES[phrase[0]], _REVERT_ALL.sub("", text))
