package maintenance

import "errors"

// ErrInService is returned by MarkRetiring for a node that is not in maintenance.
var ErrInService = errors.New("the node is not in maintenance; drain it first")

// Disk remembers across a restart that this node is being retired; see datadir.Dir. The mark is not in the metadata, because only this node
// acts on it, and so it needs no feature flag.
type Disk interface {
	Retiring() bool
	SetRetiring(bool) error
}

// MarkRetiring makes this node's maintenance last until Revive, or until the node has left its cluster.
func (m *Maintenance) MarkRetiring() error {
	if !m.Active() {
		return ErrInService
	}
	return m.Disk.SetRetiring(true)
}

// AfterRestart returns why a node that was restarted in maintenance stays in maintenance. It returns "" if the restart ends the
// maintenance, as in RabbitMQ. keep is the setting warren.keep_maintenance.
func AfterRestart(keep, retiring bool) (stays string) {
	switch {
	case retiring:
		return "it is being retired (retire_nodes)"
	case keep:
		return "warren.keep_maintenance is set"
	}
	return ""
}
