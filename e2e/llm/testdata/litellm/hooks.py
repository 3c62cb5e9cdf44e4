"""The parts of a proxy that the tests configure: its keys, a subclass of the callback, a guardrail and a logger."""

import asyncio
from typing import Any

import litellm
from fastapi import Request
from litellm.integrations.custom_logger import CustomLogger
from litellm.proxy._types import UserAPIKeyAuth

from limitd.litellm import Budgets


async def auth(request: Request, api_key: str) -> UserAPIKeyAuth:
    """Stands in for the proxy's database. A key is NAME, NAME/USER or NAME/USER/TEAM, and its alias is NAME."""
    name, user, team = [*api_key.split("/"), None, None][:3]
    # The proxy's own limiter refuses the second request of the key "fallback".
    metadata = {"fallback": {"model_rpm_limit": {"limited": 1}}, "trial": {"plan": "trial"}}.get(name, {})
    routing = {"fallbacks": [{"m": ["unpriced"]}]} if name == "own-settings" else None
    return UserAPIKeyAuth(
        api_key=api_key, key_alias=name, user_id=user, team_id=team, metadata=metadata, router_settings=routing
    )


class Inherited(Budgets):
    """Defines no hook of its own."""


class Guardrail(CustomLogger):
    """Asks a model about some requests, and rejects some answers."""

    async def async_pre_call_hook(self, user_api_key_dict: Any, cache: Any, data: Any, call_type: str) -> None:
        if user_api_key_dict.key_alias == "nested":
            await litellm.acompletion("openai/gpt-4o-mini", [{"role": "user", "content": "?"}], mock_response="safe")
        if user_api_key_dict.key_alias == "rejected-before":
            raise litellm.BadRequestError("a bad prompt", "m", "openai")

    async def async_post_call_success_hook(self, data: Any, user_api_key_dict: Any, response: Any) -> None:
        if user_api_key_dict.key_alias == "rejected-after":
            raise litellm.BadRequestError("a bad answer", "m", "openai")


class SlowLogger(CustomLogger):
    """Takes 6 s for the keys whose alias begins with "slow", and longer than LiteLLM allows for "stuck"."""

    async def async_log_success_event(self, kwargs: Any, response_obj: Any, start_time: Any, end_time: Any) -> None:
        alias = kwargs["standard_logging_object"]["metadata"]["user_api_key_alias"] or ""
        if alias.startswith("slow"):
            await asyncio.sleep(6)
        if alias.startswith("stuck"):
            await asyncio.sleep(600)


slow_logger = SlowLogger()
subclass = Inherited.from_env()
guardrail = Guardrail()
