"""An example of the three monkeys as a user would set them up, which `make latency` follows."""

import yaml

from tools.cluster.api import Obj

NAMESPACE = "shop"
_MONKEYS = """\
- {name: pods, use: chaos, "on": kubernetes, schedule: {every: 3h}, with: {fault: pod-evict}}
- name: slow
  use: latency
  "on": kubernetes
  schedule: {cron: "30 10 * * mon-fri"}
  restart_callers: true
  with: {latency: 300ms}
- {name: rules, use: conformity, "on": kubernetes, schedule: {cron: "0 8 * * mon-fri"}}
"""
_OPT_IN = (
    "label deployment web simian-army/chaos=enabled",
    "label service/search deployment/search deployment/web simian-army/latency=enabled",
    "annotate deployment web simian-army/request=/products",
)


def monkeys() -> list[Obj]:
    """Return the monkeys in the example configuration."""
    return list(yaml.safe_load(_MONKEYS))


def opt_in_commands() -> list[list[str]]:
    """Return kubectl's arguments for each label and annotation, without the context."""
    return [["-n", NAMESPACE, *command.split()] for command in _OPT_IN]


def once_arguments() -> list[str]:
    """Return the arguments of the command that runs the latency monkey, starting with the monkey's name."""
    return ["slow", "--target", "shop/search", "--hold", "1m"]
