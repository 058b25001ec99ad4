"""Query the console's *Was it us?* page."""

from tests.console.visitor import Visitor


def ask(visitor: Visitor, name: str, time: str = "") -> str:
    return visitor.get("/was-it-us", workload=name, time=time).text.partition("of that time count. ")[2]
