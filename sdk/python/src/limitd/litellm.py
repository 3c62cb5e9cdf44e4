"""Budgets for LiteLLM's proxy. In its configuration:

    litellm_settings:
      callbacks: limitd.litellm.budgets

Each request reserves its estimate under a policy, and commits what LiteLLM reports. LiteLLM calls no hook after some
failures of a stream, so a hold that outlasts its HTTP request pays its estimate. Holds are never renewed.
"""

import asyncio
import functools
import hashlib
import math
import os
import ssl
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from fastapi import HTTPException
from litellm.integrations.custom_logger import CustomLogger
from litellm.proxy._types import ProxyException, UserAPIKeyAuth
from starlette.types import Receive, Scope, Send

from ._async import AsyncClient
from ._call import Attributes, Call, encode
from ._errors import Denied, Error
from ._hold import HoldState, reserve
from ._http import refusal

__all__ = ["Budgets", "Estimate"]

DEFAULT_POLICY = "litellm"
DEFAULT_TTL = 900

# How many seconds LiteLLM has to report a request after its response has ended.
_GRACE = 5
_COMPLETIONS = {"acompletion", "atext_completion", "anthropic_messages", "aresponses"}
_EMBEDDINGS = {"aembedding"}
_PROMPT_FIELDS = "messages", "prompt", "input", "system", "instructions", "tools", "functions"
_OUTPUT_FIELDS = "max_tokens", "max_completion_tokens", "max_output_tokens"
# The size of an encoded image, sound or file says little about its tokens.
_MEDIA_FIELDS = {"image_url", "input_audio", "file_data", "source"}
_MEDIA_TOKENS = 1500
# With these, a caller could have another model or more attempts than the hold pays for.
_ROUTING_FIELDS = (
    *("fallbacks", "context_window_fallbacks", "context_window_fallback_dict", "content_policy_fallbacks"),
    *("num_retries", "max_retries", "retry_policy", "model_group_retry_policy"),
    *("router_settings_override", "user_config", "model_list", "deployment_id"),
)
_ERROR_TYPES = {400: "invalid_request_error", 403: "permission_error", 429: "rate_limit_error"}


@dataclass(frozen=True)
class Estimate:
    """What a request reserves. A figure that is not known is None, and a rule that needs it refuses the request."""

    tokens: int | None = None
    microdollars: int | None = None
    problem: str = ""
    """Why a figure is not known, for the caller."""


@dataclass
class _Request:
    """An admitted request."""

    hold: HoldState
    estimate: Estimate
    call_id: object
    caller: UserAPIKeyAuth
    call_type: str
    log: Any
    """LiteLLM's record of the call, which it drops from the request before the failure hook. Some routes have none."""
    task: object = field(default_factory=asyncio.current_task)
    settled: bool = False
    worked: bool = False
    """An attempt that failed may have cost something, whatever becomes of its retries."""

    def detail(self, name: str) -> Any:
        return self.log.model_call_details.get(name) if self.log else None

    def was_sent(self) -> bool:
        return not self.log or self.detail("api_call_start_time") is not None

    def was_free(self, error: Exception) -> bool:
        """Whether the request failed before the provider did any work."""
        if not self.was_sent():
            return True
        if self.worked or self.detail("completion_start_time") or self.detail("response_cost"):
            return False
        if isinstance(error, HTTPException | ProxyException):  # the proxy ended it, for a guardrail or a hang-up
            return False
        if _caused_by(error, "ClientPayloadError"):  # the answer broke off, which LiteLLM reports like a refusal
            return False
        return getattr(error, "status_code", None) not in (200, 408)  # an unreadable answer, or a timeout

    def settle(self, result: str) -> None:
        """Send ok, fail or free in the background: LiteLLM closes the provider's stream only after its hooks."""
        if self.settled:
            return
        self.settled = True
        self.hold.resolve(result)
        self.hold.queue()


# The holds of one HTTP request. LiteLLM runs its hooks in copies of that request's context, so nothing is added to the
# request's data, where it could reach the provider, and a caller's own call ID cannot name another request's hold.
_requests: ContextVar[list[tuple["Budgets", _Request]]] = ContextVar("limitd_requests")


@functools.cache
def _watch_requests() -> None:
    """Give each HTTP request its list of holds, and settle those that LiteLLM leaves open.

    The task of the pre-call hook will not do: with SSE keepalives, it ends before the stream begins.
    """
    from litellm.proxy.proxy_server import app

    route = app.router.middleware_stack

    async def watch(scope: Scope, receive: Receive, send: Send) -> None:
        requests: list[tuple[Budgets, _Request]] = []
        _requests.set(requests)
        try:
            await route(scope, receive, send)
        finally:
            for _, request in requests:
                if not request.settled:
                    asyncio.get_running_loop().call_later(_GRACE, request.settle, "fail")

    app.router.middleware_stack = watch  # add_middleware refuses, because the proxy has started


class Budgets(CustomLogger):
    """A callback that checks each request against a policy. ttl must exceed the longest request, in seconds."""

    def __init__(self, client: AsyncClient, policy: str = DEFAULT_POLICY, ttl: float = DEFAULT_TTL) -> None:
        if not isinstance(client, AsyncClient):
            raise TypeError(f"the client is a {type(client).__name__}; pass a limitd.AsyncClient")
        if not policy:
            raise ValueError("the policy's name is empty")
        if not 0.001 <= ttl < math.inf:
            raise ValueError(f"the ttl is {ttl}; pass at least 0.001 seconds")
        super().__init__()
        self.client = client
        self.policy = policy
        self.ttl = ttl
        _watch_requests()

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        _enable_hooks(cls)

    @classmethod
    def from_env(cls) -> Self:
        """Configure it from LIMITD_POLICY, LIMITD_HOLD_SECONDS and the variables of limitd's command line."""
        ttl = os.environ.get("LIMITD_HOLD_SECONDS") or str(DEFAULT_TTL)
        if not ttl.isdecimal():
            raise ValueError(f"LIMITD_HOLD_SECONDS is {ttl!r}; set a whole number of seconds")
        return cls(_client_from(os.environ), os.environ.get("LIMITD_POLICY") or DEFAULT_POLICY, int(ttl))

    def attributes(self, caller: UserAPIKeyAuth, data: Mapping[str, Any], call_type: str) -> Attributes:
        """The attributes of the check, without its costs. Override it to add your own."""
        return {
            # LiteLLM hashes only the keys that it recognises, and passes on those of custom_auth as they are.
            "key": hashlib.sha256(encode(caller.api_key)).hexdigest() if caller.api_key else None,
            "key_alias": caller.key_alias or None,
            "user": caller.user_id or None,
            "team": caller.team_id or None,
            "org": caller.org_id or None,
            "end_user": caller.end_user_id or None,
            "model": data.get("model"),
            "call": call_type,
        }

    def estimate(self, caller: UserAPIKeyAuth, data: Mapping[str, Any], call_type: str) -> Estimate:
        """The request's cost on the dearest deployment of its model. Override it to admit other kinds of call."""
        if call_type not in _COMPLETIONS | _EMBEDDINGS:
            return Estimate(problem=f"the cost of a call of the type {call_type} cannot be estimated")
        deployments = _deployments(data.get("model"), caller.team_id)
        if not deployments:
            return Estimate(problem="the model is not in the proxy's model_list")
        prompt = sum(_count_tokens(data.get(name)) for name in _PROMPT_FIELDS)
        tokens, prices = 0, []
        for params, info in deployments:
            output = 0 if call_type in _EMBEDDINGS else _output_tokens(data, params, info)
            if output is None:
                return Estimate(problem="the model's longest answer is not known; set max_tokens")
            tokens = max(tokens, prompt + output)
            prices.append(_price(info, prompt, output))
        known = [price for price in prices if price is not None]
        if len(known) < len(prices):
            return Estimate(tokens, problem="the model has no price")
        return Estimate(tokens, max(known))

    async def async_pre_call_hook(
        self, user_api_key_dict: UserAPIKeyAuth, cache: Any, data: dict[str, Any], call_type: str
    ) -> Exception | str | dict[str, Any] | None:
        self._cancel_earlier_attempt(user_api_key_dict, call_type)
        option = _routing_option(data)
        if option:
            message = f"a rate limited request cannot set {option}; only the proxy's configuration can"
            raise ProxyException(message, _ERROR_TYPES[400], None, 400)
        estimate = self.estimate(user_api_key_dict, data, call_type)
        attributes = {
            **self.attributes(user_api_key_dict, data, call_type),
            "tokens": estimate.tokens,
            "microdollars": estimate.microdollars,
        }
        try:
            hold = await reserve(self.client, Call(policy=self.policy, attributes=attributes), self.ttl, renew=False)
        except Error as error:
            raise self._refuse(error, estimate) from None
        log = data.get("litellm_logging_obj")
        log = log if hasattr(log, "model_call_details") else None  # on some routes, the caller can set this key
        request = _Request(hold, estimate, data.get("litellm_call_id"), user_api_key_dict, call_type, log)
        requests = _requests.get([])
        requests[:] = [*(entry for entry in requests if not entry[1].settled), (self, request)]
        _requests.set(requests)
        if hold.decision.delay:
            await asyncio.sleep(hold.decision.delay)
        return None

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: Any) -> dict[str, Any] | None:
        """Refuse a caller's request that has skipped the pre-call hook, as those of /queue/chat/completions do."""
        if kwargs.get("proxy_server_request") and not any(owner is self for owner, _ in _requests.get([])):
            raise ProxyException("this route cannot be rate limited", _ERROR_TYPES[400], None, 400)
        return None

    async def async_log_success_event(
        self, kwargs: dict[str, Any], response_obj: Any, start_time: Any, end_time: Any
    ) -> None:
        request = self._find(kwargs.get("litellm_call_id"))
        if not request:
            return
        costs = _reported_costs(kwargs, request)
        if costs:
            request.hold.report(None, costs, None)
        hung_up = (kwargs.get("metadata") or {}).get("client_disconnected") is True
        request.settle("fail" if hung_up else "ok")

    async def async_log_failure_event(
        self, kwargs: dict[str, Any], response_obj: Any, start_time: Any, end_time: Any
    ) -> None:
        request = self._find(kwargs.get("litellm_call_id"))
        if request and not request.was_free(kwargs["exception"]):
            request.worked = True

    async def async_post_call_failure_hook(
        self,
        request_data: dict[str, Any],
        original_exception: Exception,
        user_api_key_dict: UserAPIKeyAuth,
        traceback_str: str | None = None,
    ) -> HTTPException | None:
        # Not in async_log_failure_event, which comes after the first attempt, while a retry may yet succeed.
        request = self._find(request_data.get("litellm_call_id"))
        if request:
            request.settle("free" if request.was_free(original_exception) else "fail")
        return None

    def _open_requests(self) -> list[_Request]:
        return [request for owner, request in reversed(_requests.get([])) if owner is self and not request.settled]

    def _find(self, call_id: object) -> _Request | None:
        """The ID tells a request from the calls that LiteLLM makes for it, such as a guardrail's."""
        return next((request for request in self._open_requests() if request.call_id == call_id), None)

    def _cancel_earlier_attempt(self, caller: UserAPIKeyAuth, call_type: str) -> None:
        """If one of its own limits refuses a request, LiteLLM starts over with a fallback model, and calls no hook."""
        for request in self._open_requests():
            if request.task is not asyncio.current_task():  # a parallel call of the same HTTP request
                continue
            if request.caller is caller and request.call_type == call_type and not request.was_sent():
                request.settle("free")

    def _refuse(self, error: Error, estimate: Estimate) -> Exception:
        answer = refusal(error)
        status, message = answer.status, answer.message
        if isinstance(error, Denied):
            status = 403 if status == 403 else 429  # OpenAI's clients know a used-up quota as 429, not 402
        else:
            self.client._settings.log.failure(error, self.client._cluster().io.now())
        if status == 400 and estimate.problem:
            message += f": {estimate.problem}"
        headers = {name: value for name, value in answer.headers.items() if name != "Content-Type"}
        # Some routes drop the headers of an HTTPException.
        refused: Exception = ProxyException(message, _ERROR_TYPES.get(status, "api_error"), None, status, headers)
        return refused


def _enable_hooks(cls: type[Budgets]) -> None:
    # LiteLLM skips a pre-call hook that is only inherited.
    setattr(cls, "async_pre_call_hook", cls.async_pre_call_hook)  # noqa: B010
    # A caller's "no-log": true skips the success hook, except in classes that are named like LiteLLM's own accounting.
    cls.__name__ = f"_PROXY_{cls.__name__}"


_enable_hooks(Budgets)


def _client_from(env: Mapping[str, str]) -> AsyncClient:
    if not env.get("LIMITD_ADDR"):
        raise ValueError("LIMITD_ADDR is not set; set it to the nodes' addresses, such as n1:6380,n2:6380,n3:6380")
    password = env.get("LIMITD_PASSWORD") or None
    if not password and env.get("LIMITD_PASSWORD_FILE"):
        password = Path(env["LIMITD_PASSWORD_FILE"]).read_text().partition("\n")[0]
    tls = None
    wants_tls = env.get("LIMITD_TLS", "").lower() not in ("", "0", "f", "false")
    if wants_tls or env.get("LIMITD_CACERT") or env.get("LIMITD_CERT"):
        tls = ssl.create_default_context(cafile=env.get("LIMITD_CACERT") or None)
        if env.get("LIMITD_CERT"):
            tls.load_cert_chain(env["LIMITD_CERT"], env.get("LIMITD_KEY") or None)
    return AsyncClient(env["LIMITD_ADDR"], username=env.get("LIMITD_USER") or None, password=password, tls=tls)


def _routing_option(data: Mapping[str, Any]) -> str | None:
    """The first of the caller's own options that chooses other models or more attempts."""
    if "," in str(data.get("model")):
        return "a list of models"
    # This copy has the caller's body and x-litellm-num-retries, without the settings of its key, its team or a hook.
    received = data.get("proxy_server_request")
    body = received.get("body") if isinstance(received, Mapping) else None
    if not isinstance(body, Mapping):
        body = data
    return next((name for name in _ROUTING_FIELDS if body.get(name)), None)


def _deployments(model: object, team: str | None) -> list[tuple[Mapping[str, Any], Mapping[str, Any]]]:
    """The parameters and the prices of each deployment that may serve a model."""
    from litellm.proxy.proxy_server import llm_router  # the proxy sets it after it has loaded its callbacks

    if llm_router is None or not isinstance(model, str):
        return []
    found: list[tuple[Mapping[str, Any], Mapping[str, Any]]] = []
    for deployment in llm_router.get_model_list(model, team) or []:
        params = deployment["litellm_params"]
        info = llm_router.get_deployment_model_info(deployment["model_info"]["id"], params["model"])
        found.append((params, info or {}))
    return found


def _count_tokens(prompt: object) -> int:
    """One for every four bytes of text. A tokenizer would block the event loop, or download its vocabulary."""
    size, unread = 0, [prompt]
    while unread:
        part = unread.pop()
        if isinstance(part, str):
            size += len(encode(part))
        elif isinstance(part, int):  # a prompt can be a list of tokens
            size += 4
        elif isinstance(part, list):
            unread += part
        elif isinstance(part, dict):
            size += 4 * _MEDIA_TOKENS * len(_MEDIA_FIELDS & part.keys())
            unread += [value for name, value in part.items() if name not in _MEDIA_FIELDS]
    return math.ceil(size / 4)


def _largest(fields: Mapping[str, Any], *names: str) -> int | None:
    """The largest positive number of these fields. What is in extra_body reaches the provider too."""
    extra = fields.get("extra_body")
    sources = [fields, extra] if isinstance(extra, Mapping) else [fields]
    values: list[int] = [source[name] for source in sources for name in names if source.get(name) is not None]
    if not all(type(value) is int and 0 < value < 1 << 31 for value in values):
        return None  # some providers take -1 or "1000"
    return max(values, default=None)


def _output_tokens(data: Mapping[str, Any], params: Mapping[str, Any], info: Mapping[str, Any]) -> int | None:
    longest: int | None = _largest({**params, **data}, *_OUTPUT_FIELDS) or info.get("max_output_tokens")
    if not longest:
        return None
    answers = _largest({**params, **data}, "n", "best_of") or 1
    prompts = data.get("prompt")
    if isinstance(prompts, list):  # each prompt of a text completion has its own answers
        answers *= max(1, sum(not isinstance(prompt, int) for prompt in prompts))
    return longest * answers


def _price(info: Mapping[str, Any], prompt: int, output: int) -> int | None:
    per_input = info.get("input_cost_per_token")
    per_output = info.get("output_cost_per_token") if output else 0
    if per_input is None or per_output is None:
        return None
    return _microdollars(prompt * float(per_input) + output * float(per_output))


def _microdollars(dollars: float) -> int:
    return math.ceil(round(dollars * 1e6, 6))


def _caused_by(error: BaseException | None, name: str) -> bool:
    for _ in range(20):  # a chain can be a cycle
        if error is None or type(error).__name__ == name:
            return error is not None
        error = error.__cause__ or error.__context__
    return False


def _reported_costs(details: Mapping[str, Any], request: _Request) -> dict[str, int]:
    """What LiteLLM has counted, or nothing if the estimate stands."""
    record = details.get("standard_logging_object") or {}
    tokens = record.get("total_tokens") or 0
    dollars = details.get("response_cost")
    if not dollars and not details.get("cache_hit"):
        if not tokens:  # such as a response that runs in the background
            return {}
        served = _deployments(record.get("model_group"), request.caller.team_id)
        if not served or any(info.get("input_cost_per_token") is None for _, info in served):
            dollars = None  # LiteLLM reports 0 for a fallback that has no price
    cost = request.estimate.microdollars if dollars is None else _microdollars(dollars)
    return {"tokens": tokens} if cost is None else {"tokens": tokens, "microdollars": cost}


@functools.cache
def __getattr__(name: str) -> Budgets:
    """Creates budgets when it is first used, so that importing Budgets needs no environment."""
    if name != "budgets":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return Budgets.from_env()
