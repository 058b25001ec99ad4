"""Apply the options that choose which experiments run outside a cluster."""

from __future__ import annotations

from simian_army.actions.tests.options import TestOptions
from simian_army.core.errors import Refused, UsageError
from simian_army.core.selected_tests import selected_tests
from simian_army.core.values import replace
from simian_army.resilience.estimates import expected_seconds
from simian_army.resilience.selection import check_events, select_experiments
from simian_army.resilience.subject import Subject


def apply_selection(subject: Subject, options: TestOptions) -> Subject:
    """Return the subject with only the selected experiments, or raise ``UsageError``."""
    try:
        check_events(options.events, subject.plan)
    except Refused as error:
        raise UsageError(str(error)) from error
    plan, report = select_experiments(subject.plan, subject.report, options.events)
    selected = selected_tests(options.tests, *options.dependencies.values(), events=options.events)
    return replace(subject, plan=plan, report=replace(report, selected=selected, expected=expected_seconds(plan)))
