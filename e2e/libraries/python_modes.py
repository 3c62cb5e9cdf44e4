"""Counts through redis-py's cluster and Sentinel clients. README.md has the protocol."""
import sys
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

ca, password, cluster_port, sentinel_ports = sys.argv[1:]
login: dict[str, Any] = {"ssl": True, "ssl_ca_certs": ca, "password": password, "socket_timeout": 5}
sentinels = [("127.0.0.1", int(port)) for port in sentinel_ports.split(",")]
clients = {
    "redis-py/cluster": redis.RedisCluster("127.0.0.1", int(cluster_port), **login),
    "redis-py/sentinel": redis.Sentinel(sentinels, sentinel_kwargs={**login, "retry": Retry(NoBackoff(), 0)}, **login).master_for("mymaster"),
}

print(*clients, flush=True)
for line in sys.stdin:
    name, operation, key = line.split()
    try:
        if operation == "call":  # the key is a command, with commas for spaces
            print(repr(clients[name].execute_command(*key.split(","))), flush=True)
        else:
            print(clients[name].eval("return redis.call('incr', KEYS[1])", 1, key), flush=True)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as err:
        print("error", repr(err), flush=True)
