// Package sick tests what an application's users get while limitd is slow or has no quorum. Its tests
// have the build tag sick, and need root. With -short, only the main cases run.
//
// Each case starts three nodes in [limitd/jepsen/lab], with TLS, a password and default timing. Two
// applications use them through `limitd proxy`, and both fail open: Flask-Limiter on four synchronous
// gunicorn workers, and Express with rate-limiter-flexible on ioredis. Each gets 40 requests a second
// at fixed times. Latency counts from the scheduled time, and a user gives up after 5 s. Every
// eighth request is from a greedy user, who must get 429 whenever the limiter decides.
//
// # Bounds
//
// Each handler waits for 10 ms, as it would for a database. An application is normal if every request
// is decided, at most 2% take over 100 ms, and at most a quarter over 45 ms. It must stay normal while a
// follower is sick, and no request may then take over 1 s. While the leader is sick, it must be normal
// for the -window that starts at the deadline for recovery.
// [limitd/internal/testutil/timing] says what happens if the machine stalls.
//
// The nodes keep their data in memory where there is room, because they would otherwise share one disk.
package sick
