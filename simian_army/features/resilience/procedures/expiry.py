"""Keep expired credentials from being held against a service.

A route rejects requests if its credentials have expired, but also if its session store is down. Only a fresh replica
can tell the two apart.
"""

from collections.abc import Callable, Iterator

from simian_army.core.model.resilience.experiments import START
from simian_army.core.model.resilience.model import OpeningNote
from simian_army.features.resilience.procedures.context import CredentialsRejected, ExperimentContext
from simian_army.features.resilience.procedures.session import LastingRejection
from simian_army.features.resilience.replica import NotApplicable, NotTested

_STARTS = {START: "a start", "cold_start": "a start without the dependency"}
"""The experiments that send requests before their replica can serve a login."""

_REPEATED = OpeningNote("The credentials from --login were rejected, so an experiment is repeated with new ones.")


def with_valid_credentials[Observed](
    context: ExperimentContext, event: str, observe: Callable[[], Iterator[Observed]]
) -> Iterator[Observed]:
    """Yield an experiment's observations. If its credentials expire, log in again and start over.

    Raises:
        NotTested: there is no login command, or the new credentials do not last either.
        NotApplicable: the experiment begins with a start, but credentials work only on the replica that issued them.
    """
    try:
        yield from _observe(context, observe)
    except CredentialsRejected:
        if not context.plan.options.login:
            raise
        yield from _observe_after_login(context, event, observe)


def _observe_after_login[Observed](
    context: ExperimentContext, event: str, observe: Callable[[], Iterator[Observed]]
) -> Iterator[Observed]:
    context.warn(_REPEATED)
    context.announce("logging in again to repeat the experiment, because the credentials have expired")
    context.serve()  # an experiment that begins with a start cannot log in
    try:
        yield from _observe(context, observe)
    except CredentialsRejected as error:
        if event in _STARTS:
            raise NotApplicable(
                f"a new {context.nouns.replica} rejects the previous one's credentials, as with sessions in memory",
                uncovered=f"{_STARTS[event]} (use credentials that outlast a restart)",
            ) from error
        raise NotTested(
            f"a new {context.nouns.replica} rejected the credentials from --login in two attempts; they must outlast "
            f"an experiment, and work on every {context.nouns.replica}"
        ) from error


def _observe[Observed](context: ExperimentContext, observe: Callable[[], Iterator[Observed]]) -> Iterator[Observed]:
    """Yield the observations, with rejections only if a fresh replica accepts the same credentials.

    Raises:
        CredentialsRejected: it does not.
    """
    session = context.session
    session.interrupts = not session.rejects_valid
    try:
        for observed in observe():
            _check_rejections(context)
            yield observed
    except LastingRejection:
        _check_rejections(context)
        # The check has replaced the replica, which must still get the full time to recover.
        session.rejects_valid = True
        yield from _observe(context, observe)
    finally:
        session.interrupts = False


def _check_rejections(context: ExperimentContext) -> None:
    if rejected := context.session.take_rejected():
        context.announce(f"checking whether a fresh {context.nouns.replica} accepts the credentials")
        context.session.headers = rejected.headers
        context.serve(logs_in=False)
