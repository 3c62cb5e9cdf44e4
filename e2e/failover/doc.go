// Package failover tests that counts, holds, messages and webhooks stay correct while nodes are
// killed, paused, cut off, restarted and upgraded. It needs the build tag e2e.
package failover
