package resp

import "limitd/internal/auth"

// confirmBackup is the step of TestMixesOfFeatures in which a leader has uploaded a backup. Full memory must
// not make backups look old, and no restricted user may make them look fresh.
func (m *mix) confirmBackup() {
	m.confirm()
	for _, nodes := range m.nodes {
		svc := nodes[0].srv.svc
		taken := svc.LastBackup() + 1
		if svc.ConfirmBackup(mixApp, taken) == nil {
			m.failf("the application has confirmed a backup")
		}
		err := svc.ConfirmBackup(auth.Anyone, taken)
		if (err == nil) != (svc.LastBackup() == taken) || (err != nil && !m.down && !m.lowDisk.Load()) {
			m.failf("the confirmation of %d returned %v, and the last backup is %d", taken, err, svc.LastBackup())
		}
		m.seen["backup confirmed at full memory"] += oneIf(err == nil && m.full)
	}
}
