"""Generate the chart's data from the code: RBAC rules, the GameDay CRD and the values schema. Run by `make docs`.

Templates cannot read values.yaml, so its defaults are also written to a JSON file.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, get_args, get_origin

import yaml

from simian_army.app.cluster import KUBERNETES
from simian_army.config.gameday_crd import definition, team_rules
from simian_army.config.model import RENAMED_KEYS, Section, fields_of
from simian_army.config.monkey_section import MonkeySection
from simian_army.config.schema import Settings
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.params import declared_params
from simian_army.core.model.resilience.settings import PYTHON_IMAGE
from simian_army.core.plugins.discovery import installed
from simian_army.core.plugins.ports.kubernetes import HOG_IMAGE, TOXIPROXY
from simian_army.monkeys.conformity.monkey import RULES, facts_for
from simian_army.platforms.kubernetes.rights.permissions import (
    PROGRAMS,
    READ_FOR,
    TABLE,
    fault_permissions,
    harms,
    is_powerful,
    reaches,
    with_subresource,
)
from tools.built_in import built_in_faults

CHART = Path(__file__).parents[1] / "helm/simian-army"
RIGHTS, SCHEMA, DEFAULTS = (CHART / name for name in ("files/rights.json", "values.schema.json", "files/defaults.json"))
GAME_DAYS = CHART / "files/gamedays.json"
IMAGES = CHART / "files/images.json"
WIDTH = 150
NOT_IN_CONFIG = ("key", "earlier_keys", "ledger", "personal")
"""The chart has its own values for the first three. ``personal`` marks a configuration without a fleet to halt."""


def rights() -> str:
    """Return the contents of the chart's permissions file."""
    return _dump(chart_table(), 0) + "\n"


def game_days() -> str:
    """Return the GameDay CRD and the rules of the team roles."""
    return _dump({"definition": definition(), "roles": team_rules()}, 0) + "\n"


def images() -> str:
    """Return the default image of each setting that names one, with the full path that a mirror serves."""
    by_key = {"toxiproxy": TOXIPROXY, "hog_image": HOG_IMAGE, "image": PYTHON_IMAGE}
    full_names = {key: image if "/" in image else f"docker.io/library/{image}" for key, image in by_key.items()}
    return _dump(full_names, 0) + "\n"


def defaults() -> str:
    """The default of each value."""
    return _dump(yaml.safe_load((CHART / "values.yaml").read_text()), 0) + "\n"


def schema() -> str:
    """Return the schema with its generated parts refreshed. The rest is written by hand."""
    said = json.loads(SCHEMA.read_text())
    words = _words(Settings)
    said["$defs"] |= {"words": words, "params": _params()}
    config = said["properties"]["config"]
    constraints = config["properties"]  # what the templates rely on
    config["properties"] = {key: constraints.get(key, {}) for key in words["properties"] if key not in NOT_IN_CONFIG}
    return _dump(said, 0) + "\n"


def chart_table() -> dict[str, object]:
    """Return the permissions of every installed fault and monkey, as the templates of the chart read them.

    ``monkeys`` has the faults of each monkey by default, ``rules`` the conformity rules that fulfil a condition,
    because of what they read.
    """
    plugins = installed("fault")
    monkeys = {
        name: [
            fault
            for fault in plugin.create_monkey({}, KUBERNETES).needs.faults
            if plugins[fault].options.platform == KUBERNETES
        ]
        for name, plugin in installed("monkey").items()
        if plugin.make
    }
    rules = {
        condition: [rule.name for rule in RULES if not facts.isdisjoint(facts_for(rule))]
        for condition, facts in READ_FOR.items()
    }
    faults = {name: plugin.make for name, plugin in plugins.items() if plugin.make}
    return {**_permissions(faults), "monkeys": monkeys, "rules": rules}


def _permissions(kinds: Mapping[str, object]) -> dict[str, object]:
    """Return the table, and what these faults need, as plain data for the chart's templates."""
    rows = [
        {
            "who": list(row.programs),
            "where": row.where,
            "group": row.group,
            "resources": list(row.resources),
            "verbs": list(row.verbs),
            "when": row.when,
            "names": row.names,
        }
        for row in TABLE
    ]
    faults = {
        name: _fault(kind) for name, kind in sorted(kinds.items()) if FaultOptions.of(kind).platform == KUBERNETES
    }
    return {"rows": rows, "faults": faults}


def _fault(kind: object) -> dict[str, object]:
    needs: dict[str, object] = {
        program: [
            {"where": where, "group": group, "resource": with_subresource(resource, sub), "verb": verb}
            for where, (verb, group, resource, sub) in fault_permissions(program, kind)
        ]
        for program in PROGRAMS
    }
    return {**needs, "harms": harms(kind), "reaches": reaches(kind), "powerful": is_powerful(kind)}


def _words(part: type[Section]) -> dict[str, Any]:
    """Return a section's allowed keys, with descriptions for editors. The program itself validates the values."""
    known = {
        key: {"description": field.description, **_inside(field.annotation)}
        for field in fields_of(part).values()
        for key in field.keys
    }
    if part in (Settings, MonkeySection):  # the templates refuse these keys, and name their successors
        known |= {old: {"deprecated": True} for old, new in RENAMED_KEYS.items() if new in known}
    if "on" in known:
        known["true"] = known["on"]  # its type in the YAML that Helm reads
    if part is MonkeySection:
        params = {"$ref": "#/$defs/params"}
        known["with"] |= {"allOf": [params], "properties": {"faults": {"items": params}}}
    return {"additionalProperties": False, "properties": known}


def _params() -> dict[str, Any]:
    """Return the schema of each built-in fault's parameters, which applies where `fault` names that fault."""
    ours = {name: plugin.options.params for name, plugin in built_in_faults().items()}
    return {
        "allOf": [
            {
                "if": {"required": ["fault"], "properties": {"fault": {"const": name}}},
                "then": {
                    "properties": {
                        "params": {
                            "properties": {key: param.schema() for key, param in declared_params(params).items()}
                        }
                    }
                },
            }
            for name, params in sorted(ours.items())
            if params
        ]
    }


def _inside(said: Any) -> dict[str, Any]:
    if isinstance(said, type) and issubclass(said, Section):
        return _words(said)
    found = next(filter(None, map(_inside, get_args(said))), {})
    within = {tuple: "items", Mapping: "additionalProperties"}.get(get_origin(said))
    return {within: found} if found and within else found


def _dump(value: Any, deep: int) -> str:
    flat = json.dumps(value)
    if not isinstance(value, dict | list) or len(flat) + deep <= WIDTH:
        return flat
    pad = " " * (deep + 1)
    if isinstance(value, list):
        inner = [f"{pad}{_dump(one, deep + 1)}" for one in value]
        return "[\n" + ",\n".join(inner) + "\n" + " " * deep + "]"
    inner = [f"{pad}{json.dumps(key)}: {_dump(one, deep + 1)}" for key, one in value.items()]
    return "{\n" + ",\n".join(inner) + "\n" + " " * deep + "}"


if __name__ == "__main__":
    RIGHTS.write_text(rights())
    SCHEMA.write_text(schema())
    DEFAULTS.write_text(defaults())
    IMAGES.write_text(images())
    GAME_DAYS.write_text(game_days())
