package formats

import (
	"fmt"

	"limitd/fsm"
	"limitd/snapshot"
)

// heldVersions has the levels at which a node can be held, and what the release of each reads. A level
// belongs here only while that release opens a data directory that this one has written.
var heldVersions = map[int]Versions{
	fsm.VersionBill:      {fsm.VersionBill, snapshot.VersionRecords},
	fsm.VersionBatches:   {fsm.VersionBatches, snapshot.VersionRecords},
	fsm.VersionFunctions: {fsm.VersionFunctions, snapshot.VersionRecords},
}

// CheckFeatureLevel returns an error unless a node can be held at level.
func CheckFeatureLevel(level int) error {
	if _, ok := heldVersions[level]; !ok {
		return fmt.Errorf("--feature-level %d: expected %d (the level of 0.5.0), %d (0.6.0) or %d (0.7.0 and later); the way back to an earlier release is a backup",
			level, fsm.VersionBill, fsm.VersionBatches, fsm.VersionFunctions)
	}
	return nil
}

// Hold applies Config.FeatureLevel, once the stores are open. The node then acts as one of the
// release of that level: no leader raises the level while it is a member.
func (fv *Negotiator) Hold() error {
	if fv.Cfg.FeatureLevel == 0 {
		return nil
	}
	if err := CheckFeatureLevel(fv.Cfg.FeatureLevel); err != nil {
		return err
	}
	fv.Reads = heldVersions[fv.Cfg.FeatureLevel]
	if err := fv.checkHeld(fv.replica.Logs.Level.Get()); err != nil {
		return err
	}
	// The level may have risen while this node was down, if it last ran without the hold.
	fv.replica.Logs.Readable = func(entry []byte) error {
		if err := fsm.CheckVersion(entry); err != nil || len(entry) == 0 {
			return err
		}
		return fv.checkHeld(entry[0])
	}
	fv.Log.Info("holding the feature level", "at_most", fv.Reads.Entry)
	return nil
}

func (fv *Negotiator) checkHeld(level uint8) error {
	if level > fv.Reads.Entry {
		return fmt.Errorf("--feature-level %d: the cluster is already at feature level %d, which cannot be lowered: start without --feature-level and LIMITD_FEATURE_LEVEL",
			fv.Reads.Entry, level)
	}
	return nil
}
