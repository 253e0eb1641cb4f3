package doctor

import (
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/metadata/state"
)

// checkSeal reports a sealed cluster: one that admits no clients because of a switch to the standby site.
func (e *examination) checkSeal() {
	if !e.Seal.IsSet() {
		return
	}
	f := admin.Finding{
		Kind: "sealed", Severity: admin.SeverityCritical, Summary: "The cluster is sealed, and serves no client",
		Cause:   "An operator has run 'warren standby promote', and " + e.Seal.Reason() + ".",
		Remedy:  "If that command has ended, run it again at the second site. If the primary was unsealed, empty the new cluster first.",
		Command: "warren standby status DIRECTORY",
	}
	if e.Seal.Role == state.SealSuperseded {
		f.Remedy = "Send the clients to the other site. Back this cluster up before you empty it. 'warren standby unseal' would let both serve."
		f.Command = "warren backup create -n " + why.Quote(e.Cluster.Node) + " DIRECTORY"
	}
	e.add(f)
}

// checkStandbys reports how far each standby is behind. A standby is a copy of the cluster's data at a second site, which a follower process
// keeps up to date.
func (e *examination) checkStandbys() {
	for _, s := range e.Standbys {
		f := admin.Finding{
			Severity: admin.SeverityWarning, Cause: "Its follower has reported: " + s.Problem + ".",
			Remedy:  "Look at the follower on its host. If the standby is gone for good, run: " + e.ctl("clear_global_parameter", s.Parameter),
			Command: "warren standby status DIRECTORY",
		}
		switch {
		case s.Age > admin.StandbyLagThreshold:
			f.Kind, f.Summary = "standby_behind", fmt.Sprintf("The standby %q is %s behind", s.Name, admin.FormatDuration(s.Age))
			if s.Problem == "" {
				f.Cause = "Its follower does not run, cannot reach the cluster, or has more to copy than the line carries."
			}
		case s.Problem != "":
			f.Kind, f.Summary = "standby_unfit", fmt.Sprintf("The standby %q is %s behind, and has a problem", s.Name, admin.FormatDuration(s.Age))
		default:
			f.Kind, f.Severity = "standby", admin.SeverityNote
			f.Summary = fmt.Sprintf("The standby %q is %s behind", s.Name, admin.FormatDuration(s.Age))
			f.Cause = "A forced take-over would lack what was published since."
			f.Remedy = "Nothing has to be done. After a loss or a mistake, 'warren standby status' lists the messages that the standby keeps."
		}
		e.add(f)
	}
}
