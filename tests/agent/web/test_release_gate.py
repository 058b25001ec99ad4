"""The agent reports to an Argo CD hook whether a workload may be released."""

from pathlib import Path

from simian_army.app.web import open_agents_server
from tests.agent.web.asking import ask
from tests.examples.argo_cd_hook import run_hook
from tests.stories.shop import monkey, open_shop, result, revert_all, run_monkey

TOKEN = "t" * 32


def test_the_hook_fails_while_the_workload_is_under_a_fault(tmp_path: Path) -> None:
    with open_shop(tmp_path) as shop:
        fewer = monkey("fewer", "scale-down, params: {to: 3}", select="{names: [web]}", hold="1h")
        shop.configure(fewer, more=f'serve: {{listen: "127.0.0.1:0", token: {TOKEN}}}')
        with shop.app() as app, open_agents_server(app) as url:
            run = run_monkey(app, "fewer").run.id
            status, answer = ask(f"{url}/v1/ready/shop/web", TOKEN)
            assert (status, answer["result"], answer["waits"][0]["run"]) == (409, "not ready", run)
            held_back = run_hook(url, TOKEN, WAIT_SECONDS="0")
            assert (held_back.returncode, run in held_back.stdout) == (1, True)

            revert_all(app)
            result(app, run)
            assert run_hook(url, TOKEN).returncode == 0
            assert ask(f"{url}/v1/ready/shop/web")[0] == 401
            asked = [f"{url}/v1/ready/shop/new?allow_new={word}" for word in ("false", "true", "yes")]
            assert [ask(each, TOKEN)[0] for each in asked] == [503, 200, 400]
