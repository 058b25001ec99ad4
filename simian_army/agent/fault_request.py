"""A person's request to inject one fault without a configured monkey, from `simian inject` or the console."""

from collections.abc import Collection
from datetime import timedelta

from simian_army.agent.manual_fault import ManualFault, check_hold
from simian_army.core.events.event import BY_INJECT
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.params import admin_params, declared_params, find_admin_values
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS
from simian_army.core.model.restricted_operators import parameter_refusal
from simian_army.core.model.waivers import Waiver
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.remote_user import is_restricted_session


class FaultRequest(ManualFault):
    """A manual fault or a retest, with the requester's reason and waiver.

    - ``retest``: the ID of a failed run to repeat. The ledger then supplies the fault and its settings, and ``target``
      is the only workload to retest, or empty for all.
    - ``monkey``: the name under which the fault runs, which for a retest is that of the original monkey.
    """

    reason: str = ""
    waiver: Waiver | None = None
    retest: str = ""
    monkey: str = BY_INJECT

    @classmethod
    def of(cls, data: RequestData) -> FaultRequest:
        """Read a request from the ledger."""
        hold = None if data.hold is None else timedelta(seconds=data.hold)
        return cls(
            data.fault,
            data.only,
            data.params,
            hold,
            is_measured=data.is_measured,
            measures=MeasureOptions(restart_callers=data.restart_callers),
            reason=data.reason,
            waiver=data.waiver,
            retest=data.run,
        )

    def as_data(self) -> RequestData:
        """Return the request as the ledger stores it."""
        return RequestData(
            fault=self.fault,
            only=self.target,
            params=self.params,
            hold=None if self.hold is None else self.hold.total_seconds(),
            is_measured=self.is_measured,
            restart_callers=self.measures.restart_callers,
            reason=self.reason,
            waiver=self.waiver,
            run=self.retest,
        )

    def check(self, platforms: Collection[str]) -> None:
        """Validate the request for a fleet with these platforms, without connecting to any.

        Raises:
            UsageError: the request is invalid. The message names the option to change.
            PluginError: the fault is not installed.
            Refused: an operator has set a parameter that is for administrators.
        """
        options = pick("fault", self.fault).options
        if options.is_test or options.run_tests:
            raise UsageError(f"{self.fault} runs resilience tests; use `{simian('test WORKLOAD')}`")
        if options.platform not in platforms:
            raise UsageError(f"{self.fault} needs platforms.{options.platform} in the configuration")
        if not self.target.strip():
            raise UsageError(f"{self.fault} needs a target; name a {' or '.join(options.target_kinds)}")
        if self.measures.restart_callers and self.fault not in PROXY_POD_FAULTS:
            raise UsageError(f"--restart-callers applies only to {' and '.join(PROXY_POD_FAULTS)}")
        if self.measures.restart_callers and not self.is_measured:
            raise UsageError("--restart-callers restarts only measured callers; omit --no-measure")
        self._check_params(options)
        self.check_hold(options, "--hold")

    def _check_params(self, options: FaultOptions) -> None:
        if is_restricted_session():
            required = [name for name, param in admin_params(options.params).items() if param.required]
            for name in [*required, *find_admin_values(options.params, self.params)]:
                raise parameter_refusal(self.fault, name)
        for problem in options.find_param_problems(self.fault, self.params):
            if problem.name and problem.name not in self.params:
                param = declared_params(options.params)[problem.name]
                raise UsageError(f"{problem.text}; add --set {problem.name}=VALUE: {param}")
            raise UsageError(f"--set: {problem.text}; {problem.hint}")
        for typo in options.find_likely_typos(self.fault, self.params):
            raise UsageError(f"--set: {typo.text}; {typo.hint}")

    def check_hold(self, options: FaultOptions, name: str) -> None:
        """Raise ``UsageError`` unless the fault accepts the hold. The message calls the hold by this ``name``."""
        if self.hold is not None and not options.has_hold:
            raise UsageError(f"{self.fault} is a one-time action without a duration; omit {name}")
        check_hold(self.hold, [self.fault], name)
