// Package sick tests what an application's users get while limitd is slow or has no quorum. Its tests
// have the build tag sick, and need root.
//
// Each case starts three nodes in [limitd/jepsen/lab], with TLS, a password and default timing. Two
// applications use them through `limitd proxy`, and both fail open: Flask-Limiter on four synchronous
// gunicorn workers, and Express with rate-limiter-flexible on ioredis. Each gets 40 requests a second
// at fixed times. Latency counts from the scheduled time, and a user gives up after 5 s. Every
// eighth request is from a greedy user, who must get 429 whenever the limiter decides.
//
// # Comparing latencies
//
// The normal p99 is that of the -window before the fault. It is compared with the p99 of the -window
// that starts at the deadline for recovery, while the fault is still on. Each handler waits for -work,
// as it would for a database, so three times normal leaves the limiter about 30 ms by default. The
// nodes keep their data in memory where there is room, because they would otherwise share one disk.
//
// The control is a second Express process without a limiter, which gets requests at the same time. The
// noise of a window is the control's p99 minus its median. A latency above its bound is a failure,
// unless three times the noise covers the excess; the check is then reported as inconclusive. So is a
// comparison with a normal p99 above three times the normal median, which would be too easy to pass.
package sick
