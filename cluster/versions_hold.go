package cluster

import (
	"fmt"

	"limitd/fsm"
	"limitd/snapshot"
)

// heldVersions has the levels at which a node can be held, and what the release of each reads. A level
// belongs here only while that release opens a data directory that this one has written.
var heldVersions = map[int]versions{
	fsm.VersionBill:      {fsm.VersionBill, snapshot.VersionRecords},
	fsm.VersionBatches:   {fsm.VersionBatches, snapshot.VersionRecords},
	fsm.VersionFunctions: {fsm.VersionFunctions, snapshot.VersionRecords},
}

// CheckFeatureLevel returns an error unless a node can be held at level.
func CheckFeatureLevel(level int) error {
	if _, ok := heldVersions[level]; !ok {
		return fmt.Errorf("--feature-level %d: expected %d (the level of 0.5.0), %d (0.6.0) or %d (0.7.0 and this release); the way back to an earlier release is a backup",
			level, fsm.VersionBill, fsm.VersionBatches, fsm.VersionFunctions)
	}
	return nil
}

// hold applies Config.FeatureLevel, once the stores are open. The node then acts as one of the
// release of that level: no leader raises the level while it is a member.
func (fv *formatVersions) hold() error {
	if fv.cfg.FeatureLevel == 0 {
		return nil
	}
	if err := CheckFeatureLevel(fv.cfg.FeatureLevel); err != nil {
		return err
	}
	fv.reads = heldVersions[fv.cfg.FeatureLevel]
	if err := fv.checkHeld(fv.replica.logs.Level.Get()); err != nil {
		return err
	}
	// The level may have risen while this node was down, if it last ran without the hold.
	fv.replica.logs.Readable = func(entry []byte) error {
		if err := fsm.CheckVersion(entry); err != nil || len(entry) == 0 {
			return err
		}
		return fv.checkHeld(entry[0])
	}
	fv.log.Info("holding the feature level", "at_most", fv.reads.entry)
	return nil
}

func (fv *formatVersions) checkHeld(level uint8) error {
	if level > fv.reads.entry {
		return fmt.Errorf("--feature-level %d: the cluster is already at feature level %d, which cannot be lowered: start without --feature-level and LIMITD_FEATURE_LEVEL",
			fv.reads.entry, level)
	}
	return nil
}
