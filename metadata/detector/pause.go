package detector

import "cmp"

// MajorityRemedy is the advice to the operator of a node that has paused without a majority.
const MajorityRemedy = "start the other nodes, or repair the network to them; only if their disks are lost for good, " +
	"see 'warren recover --help'"

// Hangs is the reason that a node gives for pausing when its state machine hangs, and HangRemedy is the advice to its operator.
const (
	Hangs      = "it has stopped applying changes of the metadata"
	HangRemedy = "restart the node, and report the goroutines in its log as a fault of Warren"
)

// setPaused records why this node is paused (serves no clients); an empty reason ends the pause. cure is the advice to the operator. When a
// pause begins or ends, setPaused logs that and calls Events.Pause.
func (d *Detector) setPaused(why, cure string) {
	d.mu.Lock()
	changed := (d.paused == "") != (why == "")
	d.paused = why
	d.mu.Unlock()
	if !changed {
		return
	}
	if why != "" {
		d.log.Error("node paused", "reason", why, "cure", d.adviceOr(cure))
	} else {
		d.log.Info("node continues after a pause")
	}
	d.events.Lock()
	defer d.events.Unlock()
	d.cfg.Events.Pause(why != "", why)
}

// adviceOr returns the advice of Config.Remedy if there is any, and otherwise usual.
func (d *Detector) adviceOr(usual string) string {
	if d.cfg.Remedy == nil {
		return usual
	}
	return cmp.Or(d.cfg.Remedy(), usual)
}
