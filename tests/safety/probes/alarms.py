"""Create CloudWatch alarms in the emulator."""

from tests.platforms.aws.world import World

EU = "eu-west-1"


def put_alarms(world: World, state: str, *names: str, region: str = EU, periods: int = 1) -> None:
    client = world.api("cloudwatch", region)
    metric = {"Namespace": "AWS/EC2", "MetricName": "CPUUtilization", "Statistic": "Average", "Period": 60}
    limit = {"EvaluationPeriods": periods, "Threshold": 80, "ComparisonOperator": "GreaterThanThreshold"}
    for name in names:
        client.put_metric_alarm(AlarmName=name, **metric, **limit)
        client.set_alarm_state(AlarmName=name, StateValue=state, StateReason="somebody said so")
