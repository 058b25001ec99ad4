"""An embedded AWS account with experiment templates, and a fleet with the default guards whose monkey runs them."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Json
from simian_army.embedded.aws_additions.fis import Fis
from simian_army.engine.hold import CONSENT_EVERY
from simian_army.engine.model import FiredRun
from simian_army.results.base.result import Result
from simian_army.results.runs.run_results import result_of
from simian_army.testing.aws_samples.experiment_templates import ExperimentTemplates, arn, step
from tests.engine.fakes import FakeWatchdog
from tests.platforms.aws.stub import HOME
from tests.platforms.aws.world import NORTH, World
from tests.stories.shop import KEY, Clock

OPTED_IN = {"simian-army/chaos": "enabled"}
MINUTE = {"duration": "PT1M"}
Step = tuple[Json, Json]


def tagged(action: str, resource_type: str, app: str, mode: str = "ALL", **parameters: str) -> Step:
    """Return an action whose target selects by our opt-in tag and the tag ``app``."""
    target = {"resourceType": resource_type, "resourceTags": {**OPTED_IN, "app": app}, "selectionMode": mode}
    return step(action, resource_type, **parameters)[0], target


def stress(app: str, mode: str = "ALL", seconds: int = 50) -> Step:
    """Return an action that burdens the CPU of instances for a minute."""
    document = f"arn:aws:ssm:{NORTH}::document/AWSFIS-Run-CPU-Stress"
    how = {"documentArn": document, "documentParameters": f'{{"DurationSeconds": "{seconds}"}}', **MINUTE}
    return tagged("ssm:send-command", "aws:ec2:instance", app, mode, **how)


def instance(name: str) -> str:
    """Return the ARN of an instance."""
    return arn("ec2", f"instance/{name}")


def pairs(tags: Mapping[str, str]) -> list[dict[str, str]]:
    """Return tags as most services take them."""
    return [{"Key": key, "Value": value} for key, value in tags.items()]


@dataclass
class Account:
    """The account as its administrator sees it, and the folder of the fleet."""

    world: World
    folder: Path
    clock: Clock = field(default_factory=Clock)

    @property
    def fis(self) -> Fis:
        return self.world.server.addition(Fis)

    @property
    def samples(self) -> ExperimentTemplates:
        return ExperimentTemplates(self.world.api, self.world.server)

    @property
    def experiment(self) -> dict[str, Any]:
        """The only experiment."""
        (found,) = self.fis.experiments.values()
        return found

    def template(self, *steps: Step, **more: Any) -> str:
        """Make a template that opted in, whose actions and targets are ``a``, ``b`` and so on. Return its id."""
        return self.samples.create(OPTED_IN, dict(zip("abcdef", steps, strict=False)), **more)

    def tags(self, template: str) -> Mapping[str, str]:
        """Return the tags of a template."""
        return dict(self.world.api("fis").get_experiment_template(id=template)["experimentTemplate"]["tags"])

    def group(self, name: str, size: int = 3) -> list[str]:
        """Make an Auto Scaling group that opted in, and return the ids of its instances."""
        self.world.group(name, size, **OPTED_IN, app=name)
        (made,) = self.world.api("autoscaling").describe_auto_scaling_groups(AutoScalingGroupNames=[name])[
            "AutoScalingGroups"
        ]
        return sorted(member["InstanceId"] for member in made["Instances"])

    def subnet(self, app: str, zone: str = "a") -> str:
        """Make a subnet that opted in."""
        ec2 = self.world.api("ec2")
        vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        made = ec2.create_subnet(VpcId=vpc, CidrBlock="10.0.0.0/24", AvailabilityZone=NORTH + zone)["Subnet"]
        self.world.tag(made["SubnetId"], {**OPTED_IN, "app": app})
        return str(made["SubnetId"])

    def configure(self, safety: str = "{}", timeout: str = "10s", fault: str = "fault: fis") -> Path:
        """Write the configuration, and return its file."""
        aws = f"regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{self.world.server.url}', timeout: {timeout}"
        monkey = f"name: tests, use: chaos, on: aws, schedule: {{every: 2h}}, with: {{{fault}}}"
        lines = ("fleet: shop", f"key: {KEY}", "dry_run: false", f"platforms: {{aws: {{{aws}}}}}", f"safety: {safety}")
        file = self.folder / "simian.yaml"
        file.write_text("\n".join((*lines, f"monkeys: [{{{monkey}}}]", "")))
        return file

    @contextmanager
    def app(self, **settings: str) -> Iterator[App]:
        """Build the application, as the leader. Its fault holder works only in ``wait``."""
        with (
            open_context(read_config(self.configure(**settings)), clock=self.clock) as context,
            build_app(context, start_watchdog=lambda: None) as app,
        ):
            app.fault_holder.watchdog = FakeWatchdog()
            context.lease.acquire()
            self.fis.clock = self.clock
            yield app

    def run(self, app: App) -> FiredRun:
        """Let the monkey run."""
        return app.engine.fire(app.monkeys_by_name["tests"], self.clock.now())

    def wait(self, app: App, seconds: float = CONSENT_EVERY) -> None:
        """Let time pass, and the fault holder do what is due."""
        self.clock.passed += seconds
        for _ in range(3):  # look, revert, judge
            app.fault_holder.tick()


def result(app: App) -> Result:
    """Return what came of the only run."""
    (fired,) = app.context.ledger.query(phase=Phase.FIRED)
    return result_of(app.context.ledger.query(run=fired.run))
