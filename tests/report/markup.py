"""Hostile text, and a parser that shows whether it became markup."""

from html.parser import HTMLParser

HOSTILE = (
    "<img src=x onerror=a()> [a](javascript:a) ![](//b) *c* `d` | @ann https://e.example\x1b[2J\u202e\n# f ]]> &lt;"
)


class Tags(HTMLParser):
    """Collects the tags of a page, and the attributes that load something or run a script."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.tags = set[str]()
        self.active = set[str]()
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag == "a" and (dict(attrs).get("href") or "").startswith("#"):  # it stays on the page
            return
        self.tags.add(tag)
        self.active |= {name for name, _ in attrs if name in ("src", "href", "srcset") or name.startswith("on")}
