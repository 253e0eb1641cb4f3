package queuehost

import (
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// This file has the settings that only the copies of MQTT's tables need.

// maxSessionRows is the most rows in one virtual host's table of MQTT sessions.
const maxSessionRows = 2_000_000

// limitTable gives a table the limits of this node's configuration.
func (h *Host) limitTable(name string, s *queue.Settings) {
	if name != state.RetainedTable {
		s.MaxLength = queue.Limit{Set: true, Value: maxSessionRows}
		// Respite is the time after an interruption of service in which the table releases no row by its timer, and so sends no delayed
		// will.
		s.Respite = h.cfg.WillGrace.Milliseconds()
		return
	}
	s.MaxLength = queue.Limit{Set: true, Value: h.cfg.RetainedLimit}
	s.MaxBytes = queue.Limit{Set: true, Value: h.cfg.RetainedBytes}
}

// noteTableService tells the process of a table whether clients can use the table, which they can while the master holds its leases.
func (c *queueCopy) noteTableService(leased bool) {
	if c.q.IsTable() {
		c.process.NoteService(leased)
	}
}
