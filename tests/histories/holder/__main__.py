"""Compare generated histories with and without a restart, as in `python -m tests.histories.holder 20000`."""

import argparse
import logging
import sys
from collections import Counter

from tests.histories.holder.comparison import Comparison
from tests.histories.holder.truth import draw_restart

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("histories", type=int)
parser.add_argument("--first-seed", type=int, default=0)
options = parser.parse_args()
logging.disable(logging.WARNING)

counts = Counter[str]()
for seed in range(options.first_seed, options.first_seed + options.histories):
    comparison = Comparison(draw_restart(seed))
    counts["undisturbed failures"] += len(comparison.failures())
    counts["sound workloads"] += sum(map(comparison.is_sound, comparison.workloads))
    counts.update(f"failures that became {result}: {reason}" for _, result, reason in comparison.weakened())
    for violation in comparison.violations():
        counts["violations"] += 1
        sys.stdout.write(f"seed {seed} ({comparison.history.interruption}): {violation}\n")

sys.stdout.writelines(f"{count:>7,} {name}\n" for name, count in sorted(counts.items()))
sys.exit(bool(counts["violations"]))
