package resp

import (
	"errors"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/service"
	"limitd/internal/service/admin"
	"limitd/internal/wire"
)

// snapshotWrite is RL.SNAPSHOT WRITE part.
func snapshotWrite(c *client, dst []byte, args [][]byte) []byte {
	if err := c.srv.svc.AppendUpload(c.user(), &c.upload, args[2]); err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	return redcon.AppendOK(dst)
}

// clusterInit is RL.CLUSTER INIT [BACKUP | TIME ns] [LOST addresses]. BACKUP is explicit, so that a client whose
// connection was replaced after the upload does not get an empty cluster.
func clusterInit(c *client, dst []byte, args [][]byte) []byte {
	args, lost := cutLost(args)
	var from *service.Upload
	var at int64
	if len(args) == 3 && wire.Is(args[2], "backup") {
		from = &c.upload
	} else if len(args) == 4 && wire.Is(args[2], "time") {
		at, _ = wire.ParseInt(args[3])
	}
	if len(args) > 2 && from == nil && at <= 0 {
		return redcon.AppendError(dst, errSyntax)
	}
	c.permit.release() // other pipelines must not wait for the peers and the disk
	err := c.srv.svc.Init(c.user(), lost, from, at)
	if errors.Is(err, ErrNotNow) {
		return redcon.AppendError(dst, "TRYAGAIN "+err.Error())
	}
	c.upload.Close()
	if errors.Is(err, admin.ErrClusterExists) && from == nil {
		return redcon.AppendInt(dst, 0)
	}
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	return redcon.AppendInt(dst, 1)
}

// cutLost removes a final LOST and its list, whose items are separated by commas.
func cutLost(args [][]byte) (rest [][]byte, lost []string) {
	if n := len(args) - 2; n >= 2 && wire.Is(args[n], "lost") {
		return args[:n], strings.Split(strings.ReplaceAll(string(args[n+1]), " ", ""), ",")
	}
	return args, nil
}

// clusterRecover is RL.CLUSTER RECOVER [LOST ids].
func clusterRecover(c *client, dst []byte, args [][]byte) []byte {
	args, lost := cutLost(args)
	if len(args) > 2 {
		return redcon.AppendError(dst, errSyntax)
	}
	c.permit.release() // other pipelines must not wait for the peers
	plan, err := c.srv.svc.Recover(c.user(), lost)
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	dst = redcon.AppendArray(dst, 2*15)
	dst = appendPair(dst, "survivor", plan.Survivor)
	dst = appendIntPair(dst, "generation", int64(plan.Generation))
	dst = appendPair(dst, "rejoining", strings.Join(plan.Rejoining, ","))
	dst = appendPair(dst, "lost", strings.Join(plan.Lost, ","))
	dst = appendPair(dst, "lost_voters", strings.Join(plan.LostVoters, ","))
	dst = appendPair(dst, "emptied", strings.Join(plan.Emptied, ","))
	dst = appendPair(dst, "lost_addresses", strings.Join(plan.LostAddresses, ","))
	dst = appendPair(dst, "lost_zones", strings.Join(plan.LostZones, ","))
	dst = appendPair(dst, "survivor_address", plan.SurvivorAddress)
	dst = appendPair(dst, "survivor_zone", plan.SurvivorZone)
	dst = appendIntPair(dst, "survivor_age_ms", millisSince(plan.Changed))
	dst = appendPair(dst, "backup_to", plan.Backup.Prefix)
	dst = appendPair(dst, "backup_error", plan.Backup.Error)
	dst = appendIntPair(dst, "backup_age_ms", millisSince(plan.Backup.Taken))
	return appendPair(dst, "newest", plan.Newest())
}

// millisSince returns -1 for the zero time.
func millisSince(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return max(0, time.Since(t).Milliseconds())
}
