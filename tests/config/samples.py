"""Small configurations that tests start from."""

from datetime import timedelta
from functools import partial
from pathlib import Path

from simian_army.config.gameday import KnownNames
from simian_army.config.load import LoadedConfig, load
from simian_army.config.plugin_checks import check_use
from simian_army.core.plugins.discovery import installed

KNOWN = KnownNames(
    {"pods": timedelta(minutes=5), "nodes": timedelta(hours=1)},
    {
        name: partial(installed("fault")[name].options.find_param_problems, name)
        for name in ("node-cordon", "pod-delete")
    },
)


KEY = "0123456789abcdef0123456789abcdef"
MINIMAL = f"""\
fleet: shop-eu
key: {KEY}
platforms:
  kubernetes: {{context: shop-eu, cluster_uid: 5f1c}}
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{every: 2h}}, with: {{fault: pod-evict}}}}
"""


def load_text(folder: Path, text: str) -> LoadedConfig:
    file = folder / "simian.yaml"
    file.write_text(text)
    return load(file, check_use)
