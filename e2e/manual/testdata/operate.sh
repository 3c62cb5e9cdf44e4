# Start, grow, shrink, repair, back up, recover and restore a cluster whose nodes are listed in a file.
mkdir limitd-operate && cd limitd-operate
cat > cluster.toml <<'END'
[[node]]
id = "n1"
resp = "127.0.0.1:6381"
peer = "127.0.0.1:7381"

[[node]]
id = "n2"
resp = "127.0.0.1:6382"
peer = "127.0.0.1:7382"

[[node]]
id = "n3"
resp = "127.0.0.1:6383"
peer = "127.0.0.1:7383"
END
limitd config check cluster.toml
limitd serve --config cluster.toml --node n1 2>> n1.log & echo $! > n1.pid
limitd serve --config cluster.toml --node n2 2>> n2.log & echo $! > n2.pid
limitd serve --config cluster.toml --node n3 2>> n3.log & echo $! > n3.pid
limitd cluster wait --addr 127.0.0.1:6381
limitd cluster nodes --addr 127.0.0.1:6381
redis-cli -p 6382 CL.THROTTLE user:42 15 16 86400

limitd serve --node n4 --listen 127.0.0.1:6384 --peer-listen 127.0.0.1:7384 --data-dir limitd-data/n4 --join 127.0.0.1:6381 2>> n4.log & echo $! > n4.pid
limitd cluster wait n4 --addr 127.0.0.1:6381
limitd serve --node n5 --listen 127.0.0.1:6385 --peer-listen 127.0.0.1:7385 --data-dir limitd-data/n5 --join 127.0.0.1:6382 2>> n5.log & echo $! > n5.pid
limitd cluster wait n4 n5 --addr 127.0.0.1:6381
redis-cli -p 6385 CL.THROTTLE user:42 15 16 86400

limitd cluster leave --addr 127.0.0.1:6385
wait $(cat n5.pid)
limitd cluster remove n4 --addr 127.0.0.1:6381
wait $(cat n4.pid) || test $? = 3
rm -r limitd-data/n4 limitd-data/n5
limitd cluster wait --addr 127.0.0.1:6381
redis-cli -p 6381 CL.THROTTLE user:42 15 16 86400

kill -9 $(cat n3.pid) && rm -r limitd-data/n3
limitd cluster remove n3 --addr 127.0.0.1:6381
limitd serve --config cluster.toml --node n3 --join 127.0.0.1:6381 2>> n3.log & echo $! > n3.pid
limitd cluster wait n3 --addr 127.0.0.1:6381
redis-cli -p 6383 CL.THROTTLE user:42 15 16 86400

for n in n1 n2 n3; do
  kill $(cat $n.pid) && wait $(cat $n.pid)
  limitd serve --config cluster.toml --node $n 2>> $n.log & echo $! > $n.pid
  limitd cluster wait n1 n2 n3 --addr 127.0.0.1:6381
done
redis-cli -p 6382 CL.THROTTLE user:42 15 16 86400

limitd cluster calendar --addr 127.0.0.1:6381
limitd cluster calendar --sync --addr 127.0.0.1:6381

for n in n1 n2 n3; do
  kill $(cat $n.pid) && wait $(cat $n.pid)
  limitd migrate-log --data-dir limitd-data/$n --to bolt
  limitd serve --config cluster.toml --node $n 2>> $n.log & echo $! > $n.pid
  limitd cluster wait n1 n2 n3 --addr 127.0.0.1:6381
done
redis-cli -p 6381 CL.THROTTLE user:42 15 16 86400

limitd cluster transfer n1 --addr 127.0.0.1:6381   # optional: the leader has the newest state
limitd snapshot save --addr 127.0.0.1:6381 --output backup.snapshot
limitd snapshot inspect backup.snapshot

kill -9 $(cat n1.pid) $(cat n2.pid) && rm -r limitd-data/n1 limitd-data/n2
kill $(cat n3.pid) && wait $(cat n3.pid)
limitd recover --data-dir limitd-data/n3 --peers cluster.toml
limitd recover --data-dir limitd-data/n3 --peers cluster.toml --yes
limitd serve --config cluster.toml --node n3 2>> n3.log & echo $! > n3.pid
limitd serve --config cluster.toml --node n1 --join 127.0.0.1:6383 2>> n1.log & echo $! > n1.pid
limitd cluster wait n1 n3 --addr 127.0.0.1:6383
limitd serve --config cluster.toml --node n2 --join 127.0.0.1:6383 2>> n2.log & echo $! > n2.pid
limitd cluster wait n1 n2 n3 --addr 127.0.0.1:6383
redis-cli -p 6381 CL.THROTTLE user:42 15 16 86400

kill $(cat n1.pid) $(cat n2.pid) $(cat n3.pid) && wait
rm -r limitd-data
limitd snapshot restore backup.snapshot --data-dir limitd-data/n1 --node n1 --config cluster.toml
limitd serve --config cluster.toml --node n1 2>> n1.log & echo $! > n1.pid
limitd serve --config cluster.toml --node n2 --join 127.0.0.1:6381 2>> n2.log & echo $! > n2.pid
limitd serve --config cluster.toml --node n3 --join 127.0.0.1:6381 2>> n3.log & echo $! > n3.pid
limitd cluster wait n1 n2 n3 --addr 127.0.0.1:6381
redis-cli -p 6383 CL.THROTTLE user:42 15 16 86400

kill $(cat n1.pid) $(cat n2.pid) $(cat n3.pid) && wait
