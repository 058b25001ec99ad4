"""Count the verdicts on simulated canary releases: `python -m benchmarks.rollouts [long] [RELEASES]`."""

import sys

from tools.figures import Figure, report_figures
from tools.simulations.rollouts import CASES, LONG_CASES, simulate


def main() -> int:
    is_long = sys.argv[1:2] == ["long"]
    releases = int(sys.argv[-1]) if sys.argv[1 + is_long :] else 200
    print("| release | promoted | paused | aborted | typically after |\n| --- | --- | --- | --- | --- |")
    figures = []
    for case in LONG_CASES if is_long else CASES:
        verdicts, seconds = simulate(case, releases)
        shares = " | ".join(f"{verdicts[word] / releases * 100:.1f} %" for word in ("pass", "inconclusive", "fail"))
        print(f"| {case.name} | {shares} | {seconds / 60:g} min |", flush=True)
        paused, aborted = (verdicts[word] / releases * 100 for word in ("inconclusive", "fail"))
        if case.name == "no harm":
            figures.append(Figure("no harm, paused", paused, "%", limit=2, target=5))
            figures.append(Figure("no harm, aborted", aborted, "%", limit=1, target=0))
        elif is_long:
            figures.append(Figure(f"{case.name}, aborted", aborted, "%", limit=5))
        elif case.name in ("twice as slow", "5 % errors"):
            figures.append(Figure(f"{case.name}, not aborted", 100 - aborted, "%", limit=2, target=5))
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
