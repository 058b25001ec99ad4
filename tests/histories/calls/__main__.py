"""Check the verdicts on generated call graphs, as in `python -m tests.histories.calls 20000`."""

import argparse
import sys
from collections import Counter

from simian_army.results.explain.outcomes import outcome_kind
from tests.histories.calls.criteria import find_violations
from tests.histories.calls.driver import simulate
from tests.histories.calls.truth import draw_history

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("histories", type=int)
parser.add_argument("--first-seed", type=int, default=0)
options = parser.parse_args()

counts = Counter[str]()
for seed in range(options.first_seed, options.first_seed + options.histories):
    simulation = simulate(draw_history(seed))
    disturbance = simulation.history.disturbance or "undisturbed"
    counts[f"{disturbance}: {outcome_kind(outcome) if (outcome := simulation.outcome()) else 'denied'}"] += 1
    for violation in find_violations(simulation):
        counts["violations"] += 1
        sys.stdout.write(f"seed {seed} ({disturbance}): {violation}\n")

sys.stdout.writelines(f"{count:>7,} {name}\n" for name, count in sorted(counts.items()))
sys.exit(bool(counts["violations"]))
