"""Measure how long it takes to select one of 5,000 instances, compared with plain paginated boto3 calls.

moto's responses are cached and replayed, because its own slowness would hide the difference.
"""

import os
import statistics
import sys
import tempfile
from pathlib import Path

from benchmarks.parts.process import run_process
from simian_army.embedded.aws import ACCOUNT, CloudServer
from simian_army.embedded.aws_additions.base import Addition, AwsRequest, HttpAnswer
from tools.aws_admin import AwsAdmin
from tools.cluster.build import say
from tools.figures import Figure, report_figures

REGIONS = ("eu-west-1", "eu-central-1", "us-east-1")
GROUPS = int(os.environ.get("GROUPS", "200"))
MEMBERS = 25
ROUNDS = 5

CONFIG = """\
fleet: bench
key: 0123456789abcdef0123456789abcdef
platforms: {{aws: {{regions: [{regions}], accounts: ["{account}"], endpoint: "{url}", timeout: 25s}}}}
safety: {{min_age: 0s}}
monkeys:
  - {{name: hosts, use: chaos, on: aws, schedule: {{every: 1d}}, with: {{fault: instance-terminate}}}}
"""

PLAIN = """\
import sys, boto3
url, *regions = sys.argv[1:]
count = 0
for region in regions:
    ec2, scaling = (boto3.client(name, region, endpoint_url=url) for name in ("ec2", "autoscaling"))
    for page in ec2.get_paginator("describe_instances").paginate(PaginationConfig={"PageSize": 1000}):
        count += sum(len(each["Instances"]) for each in page["Reservations"])
    list(scaling.get_paginator("describe_auto_scaling_groups").paginate(PaginationConfig={"PageSize": 100}))
assert count == %d, count
"""


class Repeated(Addition):
    """Replays the cached response for a repeated request."""

    def __init__(self) -> None:
        self.answers: dict[str, HttpAnswer] = {}

    def answer(self, request: AwsRequest) -> HttpAnswer:
        key = f"{request.service} {request.region} {sorted(request.params.items())}"
        if key not in self.answers:
            self.answers[key] = request.pass_on()
        return self.answers[key]


def main() -> int:
    login = {"AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench", "AWS_EC2_METADATA_DISABLED": "true"}
    with CloudServer() as server, tempfile.TemporaryDirectory() as folder:
        say(f"creating {GROUPS * MEMBERS} instances ...")
        admin = AwsAdmin(server)
        for number in range(GROUPS):
            admin.group(f"web-{number}", MEMBERS, region=REGIONS[number % 3], **{"simian-army/chaos": "enabled"})
        server.additions.insert(0, Repeated())
        config = Path(folder, "simian.yaml")
        config.write_text(CONFIG.format(regions=", ".join(REGIONS), account=ACCOUNT, url=server.url))
        commands = {
            "boto3 paginators": [sys.executable, "-c", PLAIN % (GROUPS * MEMBERS), server.url, *REGIONS],
            "simian once (dry run)": [sys.executable, "-m", "simian_army", "once", "hosts", "-c", str(config)],
        }
        rounds = [[run_process(each, os.environ | login).cost for each in commands.values()] for _ in range(ROUNDS + 1)]
    plain, ours = (statistics.median(cost.seconds for cost in costs[1:]) for costs in zip(*rounds, strict=True))
    print(f"{GROUPS * MEMBERS} opted-in instances in {GROUPS} groups and 3 regions; end to end, median of {ROUNDS}")
    for name, seconds in zip(commands, (plain, ours), strict=True):
        print(f"  {name:24} {seconds:5.2f} s   {seconds / plain:.2f}")
    return report_figures([Figure("time", ours / plain, "x the paginators", limit=1.5, target=3)])


if __name__ == "__main__":
    sys.exit(main())
