"""The console's page for a dependency, and the self-reported results on its other pages."""

import pytest

from tests.chromium import DESKTOP, PHONE, barriers
from tests.stories.published_summaries import add_users_of_redis, publish
from tests.stories.resilience_results import DROPS, DROPS_REQUESTS


@pytest.mark.slow
def test_page_lists_dependencies_and_their_users(shop, visitor):
    add_users_of_redis(shop)
    assert 'href="/dependency"' in visitor.get().html
    assert "/dependency?name=shop%2Fredis" in visitor.get("/dependency").html
    text = visitor.get("/dependency", name="shop/redis").text
    order = ("shop/web", "shop/cart", "Self-reported", "shop/checkout", "shop/mail")
    assert sorted(order, key=text.index) == list(order)
    assert "gateway" not in text


@pytest.mark.slow
@pytest.mark.parametrize("name", ["Shop/Redis", "service shop/redis", "REDI"])
def test_search_accepts_parts_of_names_in_any_case(shop, visitor, name):
    add_users_of_redis(shop)
    assert "What breaks if shop/redis fails?" in visitor.get("/dependency", name=name).text


def test_invalid_name_stays_text(visitor):
    page = visitor.get("/dependency", name="<b>redis</b>")
    assert ("<b>" in page.html, "is not valid" in page.text) == (False, True)


def test_self_reported_result_is_labelled(shop, visitor):
    publish(shop, DROPS_REQUESTS)
    text = visitor.get("/coverage").text
    assert text.index("Self-reported") < text.index(DROPS)


@pytest.mark.real
@pytest.mark.parametrize("size", [PHONE, DESKTOP], ids=["phone", "desktop"])
def test_page_fits_and_is_accessible(shop, visitor, tabs, size):
    add_users_of_redis(shop)
    page = tabs.open(visitor.link("/dependency"), size=size)
    page.get_by_role("link", name="shop/redis").click()
    page.get_by_role("heading", name="Measured", exact=True).wait_for()
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert not barriers(page)


@pytest.mark.slow
def test_page_shows_each_journeys_table(shop, request):
    shop.configure(more="journeys: {order: {url: 'http://127.0.0.1:9', required: [shop/cart], steps: [GET /]}}")
    text = request.getfixturevalue("visitor").get("/dependency").text
    assert "order needs 1 of 1 service (1 declared)" in text
    assert "required (declared)" in text
