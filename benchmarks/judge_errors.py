"""Measure the judge's error rates on many simulated faults, with and without harm.

These commands print the tables in simian_army/judge/README.md. The same seed always gives the same results.

- ``python -m benchmarks.judge_errors [RUNS] [SEED]``: during and after a fault
- ``python -m benchmarks.judge_errors many [RUNS] [SEED]``: 1,000 metrics
- ``python -m benchmarks.judge_errors chains [RUNS] [SEED]``: cumulative regressions
"""

import sys
from functools import partial
from multiprocessing import Pool
from random import Random
from statistics import median

from tools.figures import Figure, report_figures
from tools.simulations.judge import AFTER, CASES, CHAINS, HARMS, first_failure, judge_many, recover, simulate


def main_many(runs: int = 1000, seed: int = 1) -> int:
    figures = []
    print("| 1,000 metrics | fail | a healthy metric is flagged | the regressed metric is flagged |")
    print("| --- | --- | --- | --- |")
    with Pool() as pool:
        for name, harm in HARMS.items():
            count = runs if harm[0] < 0 else max(1, runs // 10)
            fails = wrong = right = 0
            for answer in pool.imap_unordered(partial(judge_many, harm), range(seed * runs, seed * runs + count)):
                worse = {number for number, metric in enumerate(answer.metrics) if metric.status == "harmed"}
                fails += answer.verdict == "fail"
                wrong += bool(worse - {harm[0]})
                right += harm[0] in worse
            shares = [f"{share / count * 100:.1f} %" for share in (fails, wrong, right)]
            print("|", " | ".join([name, *shares[:2], "" if harm[0] < 0 else shares[2]]), "|", flush=True)
            if harm[0] < 0:
                figures.append(Figure(f"{name}, failed", fails / count * 100, "%", limit=2, target=5))
    return report_figures(figures)


def main_chains(runs: int = 100, seed: int = 1) -> int:
    figures = []
    print("| releases | each one | fails without a history | with one | before the last | typically at |")
    print("| --- | --- | --- | --- | --- | --- |")
    for releases, case in CHAINS:
        random = Random(f"{seed} {case.name}")
        firsts, alone = zip(*(first_failure(releases, case, random) for _ in range(runs)), strict=True)
        failed = [number for number in firsts if number]
        counts = sum(alone), len(failed), sum(number < releases for number in failed)
        shares = [f"{count / runs * 100:.1f} %" for count in counts]
        print("|", " | ".join([str(releases), case.name, *shares, f"{median(failed):g}" if failed else ""]), "|")
        if case.name == "no harm":
            figures.append(Figure("no harm, failed", len(failed) / runs * 100, "%", limit=5, target=5))
    return report_figures(figures)


def main() -> int:
    if sys.argv[1:2] == ["chains"]:
        return main_chains(*map(int, sys.argv[2:]))
    if sys.argv[1:2] == ["many"]:
        return main_many(*map(int, sys.argv[2:]))
    runs, seed = [int(text) for text in sys.argv[1:]] + [1000, 1][len(sys.argv) - 1 :]
    print("| fault | refused | stopped | typically after | within 15 | pass | fail | inconclusive |")
    print("| --- | --- | --- | --- | --- | --- | --- | --- |")
    outcomes = {}
    for case in CASES:
        found = outcomes[case.name] = simulate(case, runs, seed)
        shares = [found.refused, found.stopped, found.within_15]
        shares += [found.verdicts.get(verdict, 0) for verdict in ("pass", "fail", "inconclusive")]
        refused, stopped, within, *verdicts = (f"{share * 100:.1f} %" for share in shares)
        after = "" if found.typical_stop is None else f"{found.typical_stop:g}"
        print("|", " | ".join([case.name, refused, stopped, after, within, *verdicts]), "|", flush=True)
    print("\n| after the fault | recovered | still worse | unknown |")
    print("| --- | --- | --- | --- |")
    for case in AFTER:
        print("|", " | ".join([case.name, *(f"{share * 100:.1f} %" for share in recover(case, runs, seed))]), "|")
    late = 1 - outcomes["twice as slow"].within_15
    figures = (
        Figure("no harm, stopped", outcomes["no harm"].stopped * 100, "%", limit=2, target=5),
        Figure("twice as slow, not stopped within 15 samples", late * 100, "%", limit=2, target=1),
    )
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
