"""Make libraries that create their own TLS contexts trust an intermediate CA, as kubectl does."""

from __future__ import annotations

import ssl
from functools import cache, wraps
from types import ModuleType
from typing import Any


@cache  # wrap each function only once
def trust_intermediate_cas(module: ModuleType, factory_name: str) -> None:
    """Wrap a module's function that creates TLS contexts, so that a trusted CA need not be a root.

    This affects the whole process, because botocore and Apprise accept no context from their caller. The flag is the
    default from Python 3.13, except in botocore.
    """
    factory = getattr(module, factory_name)

    @wraps(factory)
    def create_context(*args: Any, **kwargs: Any) -> ssl.SSLContext:
        context: ssl.SSLContext = factory(*args, **kwargs)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        return context

    setattr(module, factory_name, create_context)
