"""Make the embedded AWS deny an action, or never respond to it."""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.base import Addition, AwsError, AwsRequest, HttpAnswer, _model, write_error


@contextmanager
def answering(server: CloudServer, action: str, answer: Callable[[AwsRequest], HttpAnswer]) -> Iterator[None]:
    """Answer an action such as ``rds:FailoverDBCluster`` in this way; ``request.pass_on()`` is the usual one."""
    service, _, operation = action.rpartition(":")
    assert service, f"{action} never matches a request: write SERVICE:{action}"
    model = _model(service)
    assert service == model.signing_name, f"{action} never matches a request: write {model.signing_name}:{operation}"
    assert operation in model.operation_names, f"{action} never matches a request: {service} has no such operation"

    class Trouble(Addition):
        def answer(self, request: AwsRequest) -> HttpAnswer:
            return answer(request) if f"{request.service}:{request.action}" == action else request.pass_on()

    server.additions.insert(0, trouble := Trouble())
    try:
        yield
    finally:
        server.additions.remove(trouble)


def failing(
    server: CloudServer, action: str, code: str = "AccessDeniedException", status: int = 403
) -> AbstractContextManager[None]:
    """Answer with an error, by default a denial, and do nothing."""
    return answering(server, action, lambda request: write_error(request, AwsError(code, "it failed", status)))


@contextmanager
def silent(server: CloudServer, action: str, *, is_carried_out: bool) -> Iterator[None]:
    """Give no answer, so that the caller's time limit ends the request."""
    over = threading.Event()

    def wait(request: AwsRequest) -> HttpAnswer:
        if is_carried_out:
            request.pass_on()
        over.wait(60)
        return write_error(request, AwsError("InternalFailure", "too late", 500))

    with answering(server, action, wait):
        try:
            yield
        finally:
            over.set()
