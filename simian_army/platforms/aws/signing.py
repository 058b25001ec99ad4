"""Signature Version 4 signing for requests not sent by botocore, such as queries to a managed Prometheus."""

import threading
from collections.abc import Mapping
from typing import Any

from botocore import httpsession
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.exceptions import BotoCoreError
from botocore.session import Session
from msgspec import Struct, field

from simian_army.core.util.errors import Forbidden
from simian_army.core.util.tls import patch_context_factory

_FROM_FILE = ("shared-credentials-file", "config-file")
"""The botocore credential sources that are read from a file once and never refreshed."""

_FIX = "log in to AWS, select a profile (AWS_PROFILE or platforms.aws.profile), or give the agent an IAM role"


class RequestSigner(Struct):
    """Signs requests for one region and service, with credentials from a profile or the environment. Thread-safe.

    Credentials are loaded on first use. Temporary ones are refreshed, and static keys are reread from their file.
    """

    region: str
    service: str
    profile: str = ""
    _credentials: Any = field(default=None)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def sign(self, method: str, url: str, body: bytes, headers: Mapping[str, str]) -> Mapping[str, str]:
        """Sign a request, and return the authentication headers to add to it.

        Raises:
            Forbidden: there are no usable credentials.
        """
        request = AWSRequest(method, url, dict(headers), body)
        try:
            SigV4Auth(self._load().get_frozen_credentials(), self.service, self.region).add_auth(request)
        except BotoCoreError as error:
            raise Forbidden(f"no usable AWS credentials for signing requests ({error}); {_FIX}") from error
        return {name: value for name, value in request.headers.items() if name not in headers}

    def _load(self) -> Any:
        with self._lock:
            if self._credentials is None or self._credentials.method in _FROM_FILE:
                patch_context_factory(httpsession, "create_urllib3_context")  # the login may call STS
                self._credentials = Session(profile=self.profile or None).get_credentials()
            if self._credentials is None:
                raise Forbidden(f"no AWS credentials found for signing requests; {_FIX}")
            return self._credentials
