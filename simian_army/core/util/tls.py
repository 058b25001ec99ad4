"""Make every TLS client verify certificates as kubectl and curl do, on every version of Python."""

import ssl
from functools import cache, wraps
from types import ModuleType
from typing import Any


def set_verify_flags(context: ssl.SSLContext) -> ssl.SSLContext:
    """Set the rules by which a context verifies certificates, and return it. Host-name checks do not change.

    A trusted CA need not be a root. Python's strict mode is turned off, because it rejects a CA without a key
    usage, which is what `openssl req -x509` creates by default.
    """
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@cache  # wrap each function only once
def patch_context_factory(module: ModuleType, factory_name: str) -> None:
    """Wrap a module's function that creates TLS contexts, so that its contexts get our verification flags.

    This affects the whole process, because botocore and Apprise accept no context from their caller.
    """
    factory = getattr(module, factory_name)

    @wraps(factory)
    def create_context(*args: Any, **kwargs: Any) -> ssl.SSLContext:
        return set_verify_flags(factory(*args, **kwargs))

    setattr(module, factory_name, create_context)
