"""Answers each line of input, which is a port and a command, with the reply as JSON or with the error.

The port 0 stands for redis-py's cluster client, with its default settings.
"""
import json
import sys
from typing import Any

import redis

password = sys.argv[1]
clients: dict[int, Any] = {port: redis.Redis("127.0.0.1", port, password=password) for port in (6380, 6381)}
clients[0] = redis.RedisCluster("127.0.0.1", 6380, password=password)
for line in sys.stdin:
    port, *command = line.split()
    try:
        print(json.dumps(clients[int(port)].execute_command(*command)), flush=True)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        print(type(error).__name__, error, flush=True)
