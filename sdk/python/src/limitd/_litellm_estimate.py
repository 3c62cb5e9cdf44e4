"""The tokens and the price of a request to LiteLLM, before it has run."""

import math
from collections.abc import Mapping
from typing import Any

from ._call import encode

_PROMPT_FIELDS = "messages", "prompt", "input", "system", "instructions", "tools", "functions"
_OUTPUT_FIELDS = "max_tokens", "max_completion_tokens", "max_output_tokens"
# The size of an encoded image, sound or file says little about its tokens.
_MEDIA_FIELDS = {"image_url", "input_audio", "file_data", "source"}
_MEDIA_TOKENS = 1500


def deployments_of(model: object, team: str | None) -> list[tuple[Mapping[str, Any], Mapping[str, Any]]]:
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


def deployment_prices(deployment_id: str | None, model: str) -> Mapping[str, Any]:
    """The prices of the deployment that has served a request, if they are known."""
    from litellm.proxy.proxy_server import llm_router

    if llm_router is None or not deployment_id:
        return {}
    return llm_router.get_deployment_model_info(deployment_id, model) or {}


def prompt_tokens(data: Mapping[str, Any]) -> int:
    return sum(_count_tokens(data.get(name)) for name in _PROMPT_FIELDS)


def tool_tokens(data: Mapping[str, Any]) -> int:
    return _count_tokens([data.get("tools"), data.get("functions")])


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


def output_tokens(data: Mapping[str, Any], params: Mapping[str, Any], info: Mapping[str, Any]) -> int | None:
    longest: int | None = _largest({**params, **data}, *_OUTPUT_FIELDS) or info.get("max_output_tokens")
    if not longest:
        return None
    answers = _largest({**params, **data}, "n", "best_of") or 1
    prompts = data.get("prompt")
    if isinstance(prompts, list):  # each prompt of a text completion has its own answers
        answers *= max(1, sum(not isinstance(prompt, int) for prompt in prompts))
    return longest * answers


def price_of(info: Mapping[str, Any], prompt: int, output: int) -> int | None:
    per_input = info.get("input_cost_per_token")
    per_output = info.get("output_cost_per_token") if output else 0
    if per_input is None or per_output is None:
        return None
    return microdollars(prompt * float(per_input) + output * float(per_output))


def microdollars(dollars: float) -> int:
    return math.ceil(round(dollars * 1e6, 6))
