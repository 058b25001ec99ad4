"""The configuration that sends notifications to a test's receiver."""


def notices(url: str, more: str = "") -> str:
    return f'notices: [{{use: apprise, {more}with: {{urls: ["{url}"]}}}}]'
