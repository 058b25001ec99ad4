"""Measure the judge's CPU time on 2,000 metrics of 60 samples.

The benchmark times one interim check, the final judgement, the baseline check and the import, each on one core.
"""

import subprocess
import sys
from random import Random
from time import process_time

from simian_army.judge import kayenta
from simian_army.judge.judge import Judge
from simian_army.judge.model import Metric
from tools.figures import Figure, report_figures

METRICS = [Metric(f"metric {i}", role="guard" if i < 5 else "scored") for i in range(2000)]
SAMPLES = 60
IMPORTS = 20


def main() -> int:
    random = Random(1)
    affected, unaffected = ([[random.lognormvariate(0, 0.15) for _ in range(SAMPLES)] for _ in METRICS] for _ in "ab")
    judge = Judge(METRICS)
    start = process_time()
    judge.check_before(affected, unaffected)
    print(f"{'baseline check':22} {process_time() - start:6.3f} s")
    looks = []
    for values in zip(zip(*affected, strict=True), zip(*unaffected, strict=True), strict=True):
        start = process_time()
        judge.add_sample(*values)
        looks.append(process_time() - start)
    print(f"{'slowest interim check':22} {max(looks):6.3f} s  of {SAMPLES}")
    start = process_time()
    judge.conclude()
    final = process_time() - start
    print(f"{'final judgement':22} {final:6.3f} s")
    start = process_time()
    kayenta.judge_series(METRICS, affected, unaffected)
    print(f"{'compatibility mode':22} {process_time() - start:6.3f} s")
    package, own = (min(times) for times in zip(*(import_seconds() for _ in range(IMPORTS)), strict=True))
    print(f"{'import':22} {own:6.3f} s  and {package:.3f} s for the simian_army package, which every command needs")
    figures = (
        Figure("slowest interim check", max(looks), "s", limit=0.2, target=0.5),
        Figure("final judgement", final, "s", limit=2.5, target=2),
        Figure("import", own, "s", limit=0.1, target=0.06),
    )
    return report_figures(figures)


def import_seconds() -> tuple[float, float]:
    """Return the CPU seconds that a new process needs to import the package, and then the judge."""
    clock = "from time import process_time as now; a = now(); import simian_army; b = now()"
    code = f"{clock}; import simian_army.judge.judge; c = now(); print(b - a, c - b)"
    output = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True).stdout
    package, own = map(float, output.split())
    return package, own


if __name__ == "__main__":
    sys.exit(main())
