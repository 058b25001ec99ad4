"""Print the criteria's table for one source, such as `python -m tests.histories counters 20000`."""

import argparse
import importlib
import sys

from tests.histories.criteria import describe_miss, format_table, score

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("source", help="the name of a driver's module in tests/histories")
parser.add_argument("histories", type=int)
parser.add_argument("--first-seed", type=int, default=0)
parser.add_argument("--misses", type=int, default=3, help="how many misses to show for each criterion")
options = parser.parse_args()

driver = importlib.import_module(f"tests.histories.{options.source}").run
scores = score(driver, range(options.first_seed, options.first_seed + options.histories))

lines = [format_table(scores)]
for each in scores:
    lines += [describe_miss(driver, each.criterion, miss) for miss in each.misses[: options.misses]]
sys.stdout.write("\n".join(lines) + "\n")
sys.exit(not all(each.is_met for each in scores))
