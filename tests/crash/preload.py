"""Imported once by the fork server, so that each agent starts with its modules and the AWS service models loaded."""

import gc
from importlib import import_module

from botocore.session import Session

from simian_army.core.plugins.discovery import installed
from tests.cheap import take_shortcuts

MODULES = ("tests.crash.dying_agent", "simian_army.platforms.kubernetes.platform", "simian_army.platforms.aws.platform")

take_shortcuts()
for module in (*MODULES, "simian_army.platforms.kubernetes.api.transport"):
    import_module(module)
for kind in ("fault", "monkey"):
    _ = [plugin.make for plugin in installed(kind).values()]
session = Session()
session.set_credentials("unused", "unused")
for service in ("sts", "ec2", "autoscaling"):
    session.create_client(service, region_name="eu-west-1").close()
gc.freeze()
