// Package resp is the Redis front end. It speaks RESP2 and RESP3, and only translates: users,
// validation, metrics, the limiter and the cluster are behind internal/service, which checks
// every request again.
//
// One goroutine serves one connection. The commands of one read are parsed in place, their calls
// form one batch (a [limiter.Chunk]), and all replies leave in one write, in order:
//
//	read ─▶ parser ─▶ client.exec ─▶ gathered calls ─▶ Service.Do ─▶ replies ─▶ write
//	                       └────────▶ in place (PING, HELLO, COMMAND, …) ──┘
//
// The files follow that path:
//
//	server*.go    listening, admitting and draining connections
//	conn*.go      one socket: input, output, TLS and blocking
//	session*.go   a client's state, login and permissions
//	pipeline*.go  gathering calls into a batch, and rendering its replies in order
//	proxied*.go   the batches and sessions of limitd proxy
//	table.go      the command table, whose rows are in cmd_*.go
//	mode*.go      the listeners for Redis Cluster and Sentinel clients
//
// A command either asks the limiter and is gathered, or concerns only the connection and is
// answered in place, or reads the node's state (INFO, SCAN, RL.CLUSTER) after the gathered calls
// are answered, so that a client sees its own writes.
//
// A command that differs from the previous one only in its key is not parsed again
// (pipeline_repeat.go). A batch ends after 256 KiB, so that it fits into a forwarded frame.
//
// Data commands and scripts go to the leader unparsed, as one generic operation. WATCH gets a
// fingerprint of a key from the leader, and EXEC sends it back, so the leader keeps no sessions.
//
// The port is open to whoever can reach it, so [Config] bounds every size and count. The parser
// refuses what is out of bounds before it allocates, does not recurse, and takes linear time
// however the input is cut. A panic closes only its connection. An idle connection holds no
// buffers except a partial command. Those and unread replies share one budget, and clients with
// very many replies share half of the processors.
//
// Where users are configured, a connection may send only AUTH, HELLO, RESET and QUIT, with smaller
// bounds, until it has logged in. Who may run a command follows from its flags (needsOf), and is
// listed in testdata/permissions.golden.
//
// Replies to Redis's own commands are those of Redis 7, because clients compare them;
// differences_test.go lists the exceptions. CLIENT TRACKING and SUBSCRIBE are answered because
// clients insist on them. Errors of CL.THROTTLE keep redis-cell's phrases after "ERR ". A reply is
// an error exactly if its first byte is '-'.
package resp
