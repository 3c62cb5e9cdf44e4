"""Decides a call: IDs, waiting and the fallback."""

import math
import random
import secrets
from dataclasses import replace

from ._call import Call, Decision, command, millis, parse_decision, validate
from ._cluster import Cluster
from ._errors import Error, ReplyError, Unavailable


def undecided(error: Error) -> bool:
    """Whether a valid call got no decision: no node answered, or there was no room."""
    return isinstance(error, Unavailable) or (isinstance(error, ReplyError) and error.code == "OOM")


def jitter(tries: int, slack: float) -> float:
    """Waiters that keep colliding spread out further, within half of the time that they can spare."""
    return random.uniform(0, min(0.005 * (1 << min(tries, 8)), slack / 2))


async def admit(cluster: Cluster, call: Call, ttl: float = 0) -> tuple[Decision, float]:
    """Ask until the call is admitted or max_wait is used up. Also return when the last question began."""
    validate(call)
    # A hold's name makes it safe to repeat, but a policy stores a denial only under an ID.
    sends_id = not ttl or bool(call.policy and call.max_wait and not call.id)
    automatic = sends_id and not call.id
    call = replace(call, id=call.id or secrets.token_hex(16))
    give_up, denied_at, tries = cluster.io.now() + call.max_wait, 0, 0
    while True:
        sent = cluster.io.now()
        decision = await decide(cluster, call, ttl, sends_id, automatic)
        # A rule with charge = "always" stores its denial under the ID. A repeat then has the same time.
        may_be_stored = sends_id and decision._denied_at != 0
        if decision.allowed or (may_be_stored and decision._denied_at == denied_at):
            return decision, sent
        left, wait = give_up - cluster.io.now(), decision.retry_after
        if ttl:  # retry_after is only a hint: a holder may finish at any time
            wait = min(wait, left, 0.005 * (1 << min(tries, 5)))
        if decision.retry_after == math.inf or left <= 0 or wait > left:
            return decision, sent
        if may_be_stored and tries == 0:  # find out before the long wait
            wait = min(wait, 0.005)
        await cluster.sleep(wait + jitter(tries, left - wait))
        denied_at, tries = decision._denied_at, tries + 1


async def decide(cluster: Cluster, call: Call, ttl: float, sends_id: bool, automatic: bool) -> Decision:
    cluster.ensure_open()
    fallback = cluster.settings.fallback
    if fallback and cluster.down:
        cluster.log(Unavailable("the cluster is still down"))
        return fallback.decide(call, cluster.io.now())
    full = command(call, ttl) + (["ID", call.id] if sends_id else [])
    # A repeat asks for the ID's full lifetime, because the first copy may be waiting in a paused node.
    id_ttl = cluster.id_ttl() if automatic else 0
    first = [*full, "IDTTL", millis(id_ttl)] if id_ttl else full
    try:
        reply = await cluster.send(first, cluster.settings.fallback_timeout if fallback else math.inf, full)
    except Error as error:
        if not fallback or not undecided(error):
            raise
        if isinstance(error, Unavailable):  # a full cluster still decides other calls
            cluster.watch([*command(call), "PEEK"])
        cluster.log(error)
        return fallback.decide(call, cluster.io.now())
    return parse_decision(call, bool(ttl), reply)
