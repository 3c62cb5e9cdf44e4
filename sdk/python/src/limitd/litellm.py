"""Budgets for LiteLLM's proxy. In its configuration:

    litellm_settings:
      callbacks: limitd.litellm.budgets

Each request reserves its estimate under a policy, and commits what LiteLLM reports. Holds are never extended.
"""

import asyncio
import functools
import hashlib
import math
import os
import re
import ssl
from collections import Counter
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from fastapi import HTTPException
from litellm.integrations.custom_logger import CustomLogger
from litellm.proxy._types import ProxyException, UserAPIKeyAuth
from starlette.types import Message, Receive, Scope, Send

from ._async import AsyncClient
from ._call import Attributes, Call, encode
from ._errors import Denied, Error
from ._hold import reserve
from ._http import refusal
from ._litellm_estimate import deployments_of, output_tokens, price_of, prompt_tokens, tool_tokens
from ._litellm_request import Request

__all__ = ["Budgets", "Estimate"]

DEFAULT_POLICY = "litellm"
DEFAULT_TTL = 900

# A client should not sleep through a wait of more seconds than this.
_LONGEST_RETRY = 60
_COMPLETIONS = {"acompletion", "atext_completion", "anthropic_messages", "aresponses"}
_EMBEDDINGS = {"aembedding"}
# Moderations, and the calls that fetch, list, cancel or delete what another call has made.
_FREE_CALLS = re.compile(
    r"a?moderation|a(get|retrieve|list|cancel|delete)_\w+"
    r"|a(file|video|vector_store|vector_store_file)_(retrieve|content|status|list|delete|get_character)"
)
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


# The holds of one HTTP request. LiteLLM runs its hooks in copies of that request's context, so nothing is added to the
# request's data, where it could reach the provider, and a caller's own call ID cannot name another request's hold.
_requests: ContextVar[list[tuple["Budgets", Request]]] = ContextVar("limitd_requests")


@functools.cache
def _watch_requests() -> None:
    """Give each HTTP request its list of holds, and settle those that LiteLLM leaves open.

    The task of the pre-call hook will not do: with SSE keepalives, it ends before the stream begins.
    """
    from litellm.proxy.proxy_server import app

    route = app.router.middleware_stack

    async def watch(scope: Scope, receive: Receive, send: Send) -> None:
        requests: list[tuple[Budgets, Request]] = []
        _requests.set(requests)

        async def watch_send(message: Message) -> None:
            for _, request in requests:
                if message["type"] == "http.response.body":
                    request.note_sent(message.get("body", b""), message.get("more_body", False))
            await send(message)

        async def watch_receive() -> Message:
            message = await receive()
            for _, request in requests:
                if message["type"] == "http.disconnect" and request.message_open:
                    request.left_in_message = True
            return message

        try:
            await route(scope, watch_receive, watch_send)
        finally:
            for _, request in requests:
                request.response_ended()

    app.router.middleware_stack = watch  # add_middleware refuses, because the proxy has started


class Budgets(CustomLogger):
    """A callback that checks each request against a policy. ttl must exceed the longest request, in seconds.

    hang_up_pays is "usage", for what LiteLLM has counted until then, or "estimate", for at least the estimate.

    The logger "limitd" warns of each request that pays its estimate. Its field reason is hang_up,
    failure, no_usage if the usage or price is not known, or no_report if LiteLLM did not report in
    time. count is the total for that reason in this process.
    """

    def __init__(
        self,
        client: AsyncClient,
        policy: str = DEFAULT_POLICY,
        ttl: float = DEFAULT_TTL,
        *,
        hang_up_pays: str = "usage",
    ) -> None:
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
        self.hang_up_pays = _hang_up_choice("hang_up_pays", hang_up_pays)
        self.estimates_paid: Counter[str] = Counter()
        """How many requests have paid their estimate in this process, by reason."""
        _watch_requests()

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        _enable_hooks(cls)

    @classmethod
    def from_env(cls) -> Self:
        """Configure it from LIMITD_POLICY, LIMITD_HOLD_SECONDS, LIMITD_HANG_UP_PAYS and the variables of the CLI."""
        ttl = os.environ.get("LIMITD_HOLD_SECONDS") or str(DEFAULT_TTL)
        if not ttl.isdecimal():
            raise ValueError(f"LIMITD_HOLD_SECONDS is {ttl!r}; set a whole number of seconds")
        budgets = cls(_client_from(os.environ), os.environ.get("LIMITD_POLICY") or DEFAULT_POLICY, int(ttl))
        choice = os.environ.get("LIMITD_HANG_UP_PAYS")
        if choice:  # not passed to the constructor, because a subclass's may take only three arguments
            budgets.hang_up_pays = _hang_up_choice("LIMITD_HANG_UP_PAYS", choice)
        return budgets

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
        if _FREE_CALLS.fullmatch(call_type):
            return Estimate(0, 0)
        if call_type not in _COMPLETIONS | _EMBEDDINGS:
            return Estimate(problem=f"the cost of a call of the type {call_type} cannot be estimated")
        deployments = deployments_of(data.get("model"), caller.team_id)
        if not deployments:
            return Estimate(problem="the model is not in the proxy's model_list")
        prompt = prompt_tokens(data)
        tokens, prices = 0, []
        for params, info in deployments:
            output = 0 if call_type in _EMBEDDINGS else output_tokens(data, params, info)
            if output is None:
                return Estimate(problem="the model's longest answer is not known; set max_tokens")
            tokens = max(tokens, prompt + output)
            prices.append(price_of(info, prompt, output))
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
        costs = {"tokens": estimate.tokens, "microdollars": estimate.microdollars}
        costs_nothing = bool(_FREE_CALLS.fullmatch(call_type)) and estimate == Estimate(0, 0)
        attributes = {
            "no_cost": "true" if costs_nothing else None,  # an overdrawn budget denies even a cost of 0
            **self.attributes(user_api_key_dict, data, call_type),
            **costs,
        }
        try:
            hold = await reserve(self.client, Call(policy=self.policy, attributes=attributes), self.ttl, renew=False)
        except Error as error:
            raise self._refuse(error, estimate) from None
        log = data.get("litellm_logging_obj")
        log = log if hasattr(log, "model_call_details") else None  # on some routes, the caller can set this key
        request = Request(
            hold=hold,
            estimate={name: n for name, n in costs.items() if n is not None},
            prompt_tokens=prompt_tokens(data),
            tool_tokens=tool_tokens(data),
            costs_nothing=costs_nothing,
            hang_up_pays_estimate=self.hang_up_pays == "estimate",
            estimates_paid=self.estimates_paid,
            call_id=data.get("litellm_call_id"),
            caller=user_api_key_dict,
            call_type=call_type,
            log=log,
        )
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
        request = self._find(kwargs.get("litellm_call_id"))
        if request:
            request.uses_responses_api = call_type == "aresponses"
            request.answer = None
        return None

    async def async_post_call_success_deployment_hook(
        self, request_data: dict[str, Any], response: Any, call_type: Any
    ) -> Any:
        request = self._find(request_data.get("litellm_call_id"))
        if request and not request_data.get("stream"):
            request.answer = response
        return None

    async def async_post_call_streaming_deployment_hook(
        self, request_data: dict[str, Any], response_chunk: Any, call_type: Any
    ) -> Any:
        request = self._find((request_data.get("litellm_params") or {}).get("litellm_call_id"))
        if request:
            request.count(response_chunk)
        return None

    async def async_log_success_event(
        self, kwargs: dict[str, Any], response_obj: Any, start_time: Any, end_time: Any
    ) -> None:
        request = self._find(kwargs.get("litellm_call_id"))
        if request:
            request.succeed(kwargs)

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
            assembled = request_data.get("response")  # the caller can set this key too, but only to JSON
            request.fail(original_exception, assembled if hasattr(assembled, "usage") else None)
        return None

    def _open_requests(self) -> list[Request]:
        return [request for owner, request in reversed(_requests.get([])) if owner is self and not request.settled]

    def _find(self, call_id: object) -> Request | None:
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
        if isinstance(error, Denied) and error.decision.retry_after > _LONGEST_RETRY:
            headers["x-should-retry"] = "false"  # or OpenAI's client for Node sleeps until a daily quota returns
        # Some routes drop the headers of an HTTPException.
        refused: Exception = ProxyException(message, _ERROR_TYPES.get(status, "api_error"), None, status, headers)
        return refused


def _enable_hooks(cls: type[Budgets]) -> None:
    # LiteLLM skips a pre-call hook that is only inherited.
    setattr(cls, "async_pre_call_hook", cls.async_pre_call_hook)  # noqa: B010
    # A caller's "no-log": true skips the success hook, except in classes that are named like LiteLLM's own accounting.
    cls.__name__ = f"_PROXY_{cls.__name__}"


_enable_hooks(Budgets)


def _hang_up_choice(setting: str, value: str) -> str:
    if value not in ("usage", "estimate"):
        raise ValueError(f"{setting} is {value!r}; set it to usage or estimate")
    return value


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


@functools.cache
def __getattr__(name: str) -> Budgets:
    """Creates budgets when it is first used, so that importing Budgets needs no environment."""
    if name != "budgets":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return Budgets.from_env()
