package reconcile

import (
	"maps"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// DescribeImport returns the differences that the commands of an import make, in the form of a plan's report. omitted counts those beyond
// admin.MaxImportLines.
func DescribeImport(before *state.State, commands []state.Command) (changes []admin.ApplyChange, omitted int) {
	trial := state.NewTrial(before)
	for _, command := range commands {
		_, _ = trial.Do(command) // a command that a concurrent change makes fail causes no difference
	}
	p := &planner{Plan: &Plan{}, file: &File{}, changed: map[object]bool{}, changedVHosts: map[string]bool{}}
	for _, v := range trial.State().Vhosts() {
		p.file.vhosts = append(p.file.vhosts, v.Name)
	}
	existing := maps.Collect(objectsOf(before, p.file.vhosts))
	p.describeImport(existing, trial.State())
	p.finishReport(existing)
	return p.Report.Changes, p.Report.OmittedChanges
}
