"""What a request to LiteLLM pays, and when."""

import asyncio
import logging
import math
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from fastapi import HTTPException
from litellm.integrations.custom_guardrail import is_guardrail_intervention
from litellm.proxy._types import ProxyException, UserAPIKeyAuth

from ._call import encode
from ._hold import HoldState
from ._litellm_estimate import deployment_prices, deployments_of, microdollars, price_of

# Seconds after the response. Most reports come sooner, and then one command both charges and frees the permit.
_PERMIT_WAIT = 0.25
# A hold that has given up its permit can be committed for limits.id_ttl, which is 60 s by default.
_LONGEST_WAIT = 45
# A model's text cannot imitate these, because JSON escapes line breaks.
_ERROR_EVENT = re.compile(rb"event: ?error[\r\n]")
_LAST_EVENT = re.compile(rb"event: ?(message_stop|error)[\r\n]")
_MESSAGE_TOKENS = "input_tokens", "cache_creation_input_tokens", "cache_read_input_tokens", "output_tokens"


@dataclass
class Request:
    """An admitted request."""

    hold: HoldState
    estimate: Mapping[str, int]
    prompt_tokens: int
    tool_tokens: int
    """The part of prompt_tokens that LiteLLM leaves out when it counts a prompt itself."""
    costs_nothing: bool
    hang_up_pays_estimate: bool
    estimates_paid: Counter[str]
    call_id: object
    caller: UserAPIKeyAuth
    call_type: str
    log: Any
    """LiteLLM's record of the call, which it drops from the request before the failure hook. Some routes have none."""
    task: object = field(default_factory=asyncio.current_task)
    settled: bool = False
    worked: bool = False
    """An attempt that failed may have cost something, whatever becomes of its retries."""
    answer: Any = None
    """The provider's whole answer, if it is not streamed. A guardrail may yet block it."""
    streamed_bytes: int | None = None
    """The text so far, if the provider streams the events of OpenAI's Responses API."""
    uses_responses_api: bool = False
    """The latest attempt calls that API of its provider, whichever route the client has called."""
    error_event_sent: bool = False
    """The client's stream has an error event. On /v1/messages, LiteLLM then reports a success, or nothing."""
    message_open: bool | None = None
    """The client's stream on /v1/messages has not had its last event. None before it begins."""
    left_in_message: bool = False
    """The client hung up meanwhile. On that route, LiteLLM can report a success before it notes the hang-up."""

    @property
    def details(self) -> Mapping[str, Any]:
        return self.log.model_call_details if self.log else {}

    def was_sent(self) -> bool:
        return not self.log or self.details.get("api_call_start_time") is not None

    def was_free(self, error: Exception) -> bool:
        """Whether the request failed before the provider did any work."""
        if not self.was_sent():
            return True
        if self.worked or self.details.get("completion_start_time") or self.details.get("response_cost"):
            return False
        if _raised_by_proxy(error):
            return False
        if _caused_by(error, "ClientPayloadError"):  # the answer broke off, which LiteLLM reports like a refusal
            return False
        return not _timed_out(error) and getattr(error, "status_code", None) != 200  # 200 is an unreadable answer

    def count(self, event: object) -> None:
        """LiteLLM records no usage when a stream of the Responses API breaks, so its text is counted here."""
        if getattr(event, "type", None):
            text = getattr(event, "delta", None)
            self.streamed_bytes = (self.streamed_bytes or 0) + (len(encode(text)) if isinstance(text, str) else 0)

    def note_sent(self, body: bytes, more: bool) -> None:
        """Follow the response to the client."""
        if self.call_type != "anthropic_messages":
            return
        if _ERROR_EVENT.search(body):
            self.error_event_sent = True
        if not more or _LAST_EVENT.search(body):
            self.message_open = False
        elif self.message_open is None:
            self.message_open = bool(self.log and self.log.stream)

    def succeed(self, details: Mapping[str, Any]) -> None:
        """Pay for what LiteLLM logs as a success, which includes a hang-up in mid-stream."""
        record = _record(details)
        if self.error_event_sent and not record.get("total_tokens"):  # the error was the provider's first event
            self._pay("fail", self._cut_costs(self.prompt_tokens, 0), "failure")
        elif self.left_in_message or _hung_up(details):
            self._pay_for_hang_up(self._cut_costs(record.get("prompt_tokens", 0), record.get("completion_tokens", 0)))
        else:
            self._pay("ok", self._complete_costs(details), "no_usage")

    def fail(self, error: Exception, assembled: object = None) -> None:
        """assembled is a whole stream, as LiteLLM has put it together for a guardrail."""
        costs = self._partial_costs()
        if self.answer is not None:
            self._pay("fail", self._answer_costs(self.answer), "failure")
        elif not costs and self.was_free(error):
            self.settle("free")
        elif _hung_up(self.details) or _ended_by_proxy(error):
            self._pay_for_hang_up(costs or self._answer_costs(assembled))
        elif not costs and self._broke_before_output():
            self._pay("fail", self._cut_costs(self.prompt_tokens, 0), "failure")
        else:
            self._pay("fail", costs, "failure")

    def response_ended(self) -> None:
        """LiteLLM's report may be behind other callbacks, or may never come."""
        if not self.settled:
            asyncio.get_running_loop().call_later(_PERMIT_WAIT, self._await_report)

    def settle(self, result: str) -> None:
        """Send ok, fail or free in the background: LiteLLM closes the provider's stream only after its hooks."""
        self.settled = True
        self.hold.resolve(result)
        self.hold.queue()

    def _await_report(self) -> None:
        from litellm.litellm_core_utils.logging_worker import GLOBAL_LOGGING_WORKER

        self._settle_if_recorded()
        if self.settled:
            return
        self.hold.expire()
        loop = asyncio.get_running_loop()
        loop.call_later(_LONGEST_WAIT, self._give_up)

        async def start_timeout() -> None:
            loop.call_later(GLOBAL_LOGGING_WORKER.timeout, self._give_up)

        # LiteLLM's timeout for a report begins when it leaves this queue, so ours queues behind it.
        GLOBAL_LOGGING_WORKER.ensure_initialized_and_enqueue(start_timeout())

    def _settle_if_recorded(self) -> None:
        """LiteLLM records the usage before it runs the first callback, and an unstreamed answer has its own."""
        if self.settled:
            return
        if self.costs_nothing or _record(self.details).get("status") == "success":
            self.succeed(self.details)
            return
        costs = self._answer_costs(self.answer)
        if "microdollars" in costs:  # only the report tells a free model from one without a price
            self._pay("ok", costs, "no_usage")
            return
        # An exception alone may be that of an earlier attempt, while the report of its retry is on its way.
        error = self.details.get("exception")
        if isinstance(error, Exception) and self.error_event_sent and self.uses_responses_api:
            self.fail(error)

    def _broke_before_output(self) -> bool:
        """Whether the provider ended a stream that had no output yet."""
        error = self.details.get("exception")
        if not isinstance(error, Exception) or not self.log.stream:
            return False
        if _ended_by_proxy(error):
            return False
        if self.uses_responses_api:  # where even an error event sets the start time
            return not self.streamed_bytes
        return not self.details.get("completion_start_time")

    def _give_up(self) -> None:
        self._settle_if_recorded()
        if self.settled:
            return
        if self.answer is not None:
            self._pay("ok", self._answer_costs(self.answer), "no_report")
        elif _hung_up(self.details) or _ended_by_proxy(self.details.get("exception")):
            self._pay_for_hang_up(self._partial_costs())
        else:
            self._pay("fail", self._partial_costs(), "no_report")

    def _pay_for_hang_up(self, costs: Mapping[str, int]) -> None:
        if self.hang_up_pays_estimate:  # each cost is at least its estimate, which _pay fills in and counts
            costs = {name: n for name, n in costs.items() if n > self.estimate.get(name, 0)}
        self._pay("fail", costs, "hang_up")

    def _pay(self, result: str, costs: Mapping[str, int], reason: str) -> None:
        """The estimate stands in for each figure that costs lacks, which is counted under reason."""
        if costs and not self.costs_nothing:  # a fetched response repeats the usage that its creation has paid for
            self.hold.report(None, {**self.estimate, **costs}, None)
        self.settle(result)
        estimated = {name: n for name, n in self.estimate.items() if n and name not in costs}
        if estimated:
            self.estimates_paid[reason] += 1
            logging.getLogger("limitd").warning(
                "request paid its estimate: reason=%s count=%d key_alias=%.128r call_id=%.128r estimate=%s",
                *(reason, self.estimates_paid[reason], self.caller.key_alias, self.call_id, estimated),
            )

    def _answer_costs(self, answer: Any) -> dict[str, int]:
        """LiteLLM records no usage for an answer that a guardrail blocks, or whose report is still queued."""
        if isinstance(answer, dict):  # in Anthropic's format
            usage = answer.get("usage") or {}
            tokens = sum(usage.get(name) or 0 for name in _MESSAGE_TOKENS)
        else:
            tokens = getattr(getattr(answer, "usage", None), "total_tokens", 0)
        if not tokens or not self.log:
            return {}
        dollars = self.log.response_cost_calculator(answer)
        return {"tokens": tokens, "microdollars": microdollars(dollars)} if dollars else {"tokens": tokens}

    def _partial_costs(self) -> dict[str, int]:
        """What is known of a stream that failed."""
        usage: Any = self.details.get("combined_usage_object")
        if getattr(usage, "total_tokens", 0):
            return self._cut_costs(usage.prompt_tokens, usage.total_tokens - usage.prompt_tokens)
        if self.streamed_bytes is None or not self.details.get("exception"):
            return {}
        return self._cut_costs(self.prompt_tokens, math.ceil(self.streamed_bytes / 4))

    def _cut_costs(self, prompt: int, output: int) -> dict[str, int]:
        """The costs of a stream that ended early. LiteLLM prices some of these at 0, whatever their model costs."""
        if not prompt + output or not self.log:
            return {}
        provider = self.details.get("custom_llm_provider")
        # Anthropic reports the prompt in its first event. Other counts may lack the tools, so add those up to our own.
        tools = 0 if provider == "anthropic" else min(self.tool_tokens, max(0, self.prompt_tokens - prompt))
        tokens = prompt + tools + output
        price = microdollars(self.details.get("response_cost") or 0)
        # After a failure, cache_hit may be a field of the caller's request.
        from_proxy_cache = self.details.get("cache_hit") and not self.details.get("exception")
        if from_proxy_cache or (price and not tools):
            return {"tokens": tokens, "microdollars": price}
        prices = deployment_prices(self.log.get_router_model_id(), f"{provider}/{self.details.get('model')}")
        # LiteLLM's price has the discount for a cached prompt.
        rest = price_of(prices, tools, 0) if price else price_of(prices, prompt + tools, output)
        return {"tokens": tokens} if rest is None else {"tokens": tokens, "microdollars": price + rest}

    def _complete_costs(self, details: Mapping[str, Any]) -> dict[str, int]:
        tokens = _record(details).get("total_tokens") or 0
        dollars = details.get("response_cost")
        if not dollars and not details.get("cache_hit"):
            if not tokens:  # such as a response that runs in the background
                return {}
            served = deployments_of(_record(details).get("model_group"), self.caller.team_id)
            if not served or any(info.get("input_cost_per_token") is None for _, info in served):
                dollars = None  # LiteLLM reports 0 for a fallback that has no price
        return {"tokens": tokens} if dollars is None else {"tokens": tokens, "microdollars": microdollars(dollars)}


def _record(details: Mapping[str, Any]) -> Mapping[str, Any]:
    return details.get("standard_logging_object") or {}


def _hung_up(details: Mapping[str, Any]) -> bool:
    return (details.get("metadata") or {}).get("client_disconnected") is True


def _ended_by_proxy(error: BaseException | None) -> bool:
    """A caller can bring each of these about: a timeout, a guardrail, or LiteLLM's guard against loops."""
    loops = "The model is repeating the same chunk" in str(error)
    return loops or _timed_out(error) or _raised_by_proxy(error)


def _raised_by_proxy(error: BaseException | None) -> bool:
    """For a guardrail or a hang-up."""
    if isinstance(error, HTTPException | ProxyException):
        return True
    return isinstance(error, Exception) and bool(is_guardrail_intervention(error))


def _timed_out(error: BaseException | None) -> bool:
    return getattr(error, "status_code", None) == 408 or _caused_by(error, "ReadTimeout")


def _caused_by(error: BaseException | None, name: str) -> bool:
    for _ in range(20):  # a chain can be a cycle
        if error is None or type(error).__name__ == name:
            return error is not None
        error = error.__cause__ or error.__context__
    return False
