"""Print the criteria's table for one source, such as `python -m tests.histories counters 20000`."""

import argparse
import importlib
import sys

from tests.histories.criteria import describe_miss, score

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("source", help="the name of a driver's module in tests/histories")
parser.add_argument("histories", type=int)
parser.add_argument("--first-seed", type=int, default=0)
parser.add_argument("--misses", type=int, default=3, help="how many misses to show for each criterion")
options = parser.parse_args()

driver = importlib.import_module(f"tests.histories.{options.source}").run
scores = score(driver, range(options.first_seed, options.first_seed + options.histories))

lines = ["| criterion | limit | misses | exempt |", "| --- | --- | --- | --- |"]
for each in (each for each in scores if each.trials):
    limit = f"{each.criterion.limit:.1%}" if each.criterion.limit else "never"
    misses = f"{len(each.misses):,} of {each.trials:,}{'' if each.is_met else ' (not met)'}"
    exempt = ", ".join(f"{count:,} {reason}" for reason, count in each.exempt.most_common())
    lines.append(f"| {each.criterion} | {limit} | {misses} | {exempt} |")
for each in scores:
    lines += [describe_miss(driver, each.criterion, miss) for miss in each.misses[: options.misses]]
sys.stdout.write("\n".join(lines) + "\n")
sys.exit(not all(each.is_met for each in scores))
