"""Give the agent the background tasks of the features that its configuration turns on."""

from simian_army.agent.agent import LeaderTask
from simian_army.agent.revisions import RevisionReader
from simian_army.app.build import App


def feature_tasks(app: App, workloads: RevisionReader | None) -> list[LeaderTask]:
    """Return the tasks for ``build_agent``. A feature that is not in use is not imported."""
    settings = app.context.loaded.settings
    tasks = list[LeaderTask | None]()
    if settings.immune.after_fault or settings.immune.after_rollout:
        from simian_army.features.immune.build import immune_task

        tasks.append(immune_task(app, workloads))
    if settings.observe.summaries:
        from simian_army.features.summaries.build import summary_task

        tasks.append(summary_task(app))
    if settings.game_day_objects.monkeys:
        from simian_army.features.gameday.objects.build import game_day_task

        tasks.append(game_day_task(app))
    return [task for task in tasks if task]
