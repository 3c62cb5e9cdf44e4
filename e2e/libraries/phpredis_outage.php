<?php
// A driver for phpredis's transactions. "queue PORT" connects and queues two commands, and "exec PORT" runs them.
// "get PORT" uses the same object again, and "reconnect PORT" calls its connect() first.
declare(strict_types=1);

echo "multi pipeline pipeline+multi\n";
$connections = [];
while ($line = fgets(STDIN)) {
    [$name, $operation, $port] = explode(' ', trim($line));
    $modes = explode('+', $name);
    try {
        if ($operation === 'queue') {
            $redis = $connections["$name $port"] = new Redis();
            $redis->connect('127.0.0.1', (int) $port, 10, null, 0, 10);
            foreach ($modes as $mode) {
                $redis->$mode();
            }
            $redis->incr('php');
            $redis->expire('php', 600);
            echo "queued\n";
            continue;
        }
        if ($operation === 'reconnect') {
            $connections["$name $port"]->connect('127.0.0.1', (int) $port, 10, null, 0, 10);
        }
        if ($operation !== 'exec') {
            echo json_encode($connections["$name $port"]->get('absent')), "\n";
            continue;
        }
        foreach ($modes as $_) {
            $result = $connections["$name $port"]->exec();
        }
        echo json_encode($result), "\n";
    } catch (RedisException $e) {
        echo 'error ', json_encode($e->getMessage()), "\n";
    }
}
