package detector

import "cmp"

// MajorityCure is the next step for the operator of a node without a majority.
const MajorityCure = "start the other nodes, or repair the network to them; only if their disks are lost for good, " +
	"see 'warren recover --help'"

// setPaused records why this node is paused; an empty reason ends the pause. When a pause begins or ends, it logs that and tells Events.Pause.
func (d *Detector) setPaused(why, cure string) {
	d.mu.Lock()
	changed := (d.paused == "") != (why == "")
	d.paused = why
	d.mu.Unlock()
	if !changed {
		return
	}
	if why != "" {
		d.log.Error("node paused", "reason", why, "cure", d.cureOr(cure))
	} else {
		d.log.Info("node continues after a pause")
	}
	d.events.Lock()
	defer d.events.Unlock()
	d.cfg.Events.Pause(why != "", why)
}

// cureOr returns what Config.Cure knows, and otherwise the usual cure.
func (d *Detector) cureOr(usual string) string {
	if d.cfg.Cure == nil {
		return usual
	}
	return cmp.Or(d.cfg.Cure(), usual)
}
