"""Build a coverage table without a cluster."""

from simian_army.results.fleet.coverage import Cell, Coverage, Weakness, WorkloadCoverage
from tests.report.recording import NOON


def row(name: str, *owners: str, opted_in: bool = True, **cells: Cell) -> WorkloadCoverage:
    """Return a workload in the namespace ``shop``. Each failed cell is an open weakness."""
    failed = {fault: cell for fault, cell in cells.items() if cell.state == "failed"}
    weaknesses = [Weakness(f"failed {fault}", fault, cell.detail, cell.run, NOON) for fault, cell in failed.items()]
    return WorkloadCoverage(
        f"shop/Deployment/{name}", f"shop/{name}", "shop", "kubernetes", owners, opted_in, "1", cells, weaknesses
    )


def coverage_of(*workloads: WorkloadCoverage) -> Coverage:
    columns = sorted({fault for workload in workloads for fault in workload.cells})
    return Coverage("prod", NOON, columns, workloads)
