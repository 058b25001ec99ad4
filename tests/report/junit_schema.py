"""The rules of Apache Ant's XML schema for JUnit reports, which is the strictest in use."""

import re
from collections.abc import Iterator
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

NUMBER = r"\d+(\.\d+)?"
TEXT = r"(?s).*"
NAME = r"\S(.*\S)?"
ATTRIBUTES = {
    "testsuites": {},
    "testsuite": {
        "name": NAME,
        "package": NAME,
        "hostname": NAME,
        "timestamp": r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d",
        "time": NUMBER,
        **dict.fromkeys(("id", "tests", "failures", "errors", "skipped"), r"\d+"),
    },
    "property": {"name": NAME, "value": TEXT},
    "testcase": {"name": NAME, "classname": NAME, "time": NUMBER},
    "failure": {"message": TEXT, "type": TEXT},
    "error": {"message": TEXT, "type": TEXT},
    "skipped": {"message": TEXT},
}
"""All attributes of each element, with the form of their values. Others have none."""

CHILDREN = {
    "testsuites": r"(testsuite )*",
    "testsuite": r"properties (testcase )*system-out system-err ",
    "properties": r"(property )*",
    "testcase": r"(skipped |error |failure )?",
}
"""The order of the elements in each element. Others have none."""


def problems(xml: str) -> list[str]:
    """Return what a report has that the schema forbids, or lacks."""
    return list(_problems(ElementTree.fromstring(xml)))


def _problems(element: Element) -> Iterator[str]:
    forms = ATTRIBUTES.get(element.tag, {})
    if element.keys() ^ forms.keys():
        yield f"{element.tag} has the attributes {sorted(element.keys())}"
    yield from (
        f"{element.tag}: {name}={value!r}"
        for name, value in element.items()
        if not re.fullmatch(forms.get(name, TEXT), value)
    )
    order = "".join(f"{child.tag} " for child in element)
    if not re.fullmatch(CHILDREN.get(element.tag, ""), order):
        yield f"{element.tag} contains {order}"
    for child in element:
        yield from _problems(child)
