package fsm

import (
	"errors"
	"fmt"
)

// ReadsEntry is the newest version of the entry that this limitd reads. It reads
// all from 1 on, and a leader writes the newest that every member reads
// ([Turn].Version), so that nodes of two releases can be in one cluster.
const ReadsEntry = newestEntry

// VersionCut is the first version of the entry that has [Effect].Cut. A batch may
// cut only if its [Turn].Version is this or above: else a member would halt at it.
const VersionCut = 2

// VersionTxn is the first version of the entry that has [OpRetime]. It is also a
// feature level: when [Turn].Version is this or above, every member reads the record
// formats and forwarded operations that were introduced with it.
const VersionTxn = 3

// VersionAlways adds [OpMessage] to the layout of [VersionTxn]. At this feature level every member reads
// policies with charge = "always", and knows that a denial may have recorded a cost.
const VersionAlways = 4

// VersionAsync is the feature level from which calls may be answered before their entry commits.
const VersionAsync = VersionAlways

// VersionOperations is the feature level of bans, billing cycles, credits, usage records and events.
const VersionOperations = VersionAlways

// VersionSets is the feature level of sets, RENAME, COPY and HSTRLEN.
const VersionSets = VersionAlways

// VersionMessages is the first version of the entry that has [OpMessage].
const VersionMessages = VersionAlways

// VersionLedger adds [OpExtend]. It is the feature level of refunds of checks, adjustments, purges,
// notify_left and webhooks.
const VersionLedger = 5

// VersionShortCursors is the feature level from which SCAN's cursors have 31 bits.
const VersionShortCursors = VersionLedger

// VersionBulk is the feature level of ZUNION, and of commands with more than 65,536 arguments.
const VersionBulk = VersionLedger

// VersionBill has the layout of [VersionLedger]. It is the feature level of policies with bill, of
// totals that store the capacity of their mark, and of the count of purges.
const VersionBill = 6

// VersionBatches has the layout of [VersionLedger]. It is the feature level of numbered batches, and of
// the records that make them take effect once.
const VersionBatches = 7

// VersionSpares is the feature level from which the leader can keep a number of voters.
const VersionSpares = VersionBatches

// VersionLastingHolds is the first version in which a hold can keep its units after its expiry.
const VersionLastingHolds = VersionBatches

// VersionFunctions has the layout of [VersionLedger]. It is the feature level of Redis Functions.
const VersionFunctions = 8

// VersionMirror is the feature level of the mirror's switch.
const VersionMirror = VersionFunctions

// VersionRetention is the feature level from which a rule remembers which of its totals may have expired.
const VersionRetention = VersionFunctions

// VersionShards is the feature level of the shard map.
const VersionShards = VersionFunctions

// ErrVersion is for an entry that is whole and that this limitd does not read.
var ErrVersion = errors.New("unknown entry version")

// CheckVersion returns an error that wraps [ErrVersion], and says what to do, if
// data is an entry that a newer limitd wrote. It looks at the version, and at the
// checksum only if the version is unknown: a damaged entry is not its business.
func CheckVersion(data []byte) error {
	if len(data) == 0 || readable(data[0]) {
		return nil
	}
	if _, err := openEntry(data); errors.Is(err, ErrVersion) {
		return err
	}
	return nil
}

func readable(version byte) bool { return version >= 1 && version <= ReadsEntry }

func unknownVersion(version byte) error {
	return fmt.Errorf("%w %d, this limitd reads versions up to %d: a newer release wrote the entry; upgrade this node to match the others",
		ErrVersion, version, ReadsEntry)
}
