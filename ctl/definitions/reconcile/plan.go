package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// Options of a plan.
type Options struct {
	// Check has the options for the entries that are imported. Its VHost must be the one that was given to Read.
	Check check.Options
	// Owner names the list of applied objects. It must have passed CheckOwner.
	Owner string
	// Prune removes the listed objects that the file lacks.
	Prune bool
}

// CheckOwner refuses the name of an owner that cannot be part of a parameter's name.
func CheckOwner(owner string) error {
	if owner == "" {
		return fmt.Errorf("the owner's name is empty; leave it out to use '%s'", admin.DefaultOwner)
	}
	return bounds.CheckLength("the owner's name", owner, bounds.MaxShortName)
}

// Plan has the steps that make the cluster match a file. It must not be carried out if it IsRefused.
type Plan struct {
	// Import is the first phase, which is committed as one state.Import. It creates and updates objects, and extends the lists.
	Import []state.Command
	// Alterations are the second phase, and may run in any order.
	Alterations []Alteration
	// Removals are the steps of the third phase. The commands of a step have one type, and may run in any order unless they clear policies.
	Removals [][]state.Command
	// Finish ends the third phase as one state.Import. It shortens the lists, and restores the file's auto-delete exchanges that have gone
	// with their last binding.
	Finish []state.Command
	// Report lacks the outcome and the effects. It hides password hashes, but not the secrets inside values and reasons, such as URIs.
	Report admin.ApplyReport

	owner string
	lists map[string]*vhostList
}

// Alteration is the change of an existing queue's declaration.
type Alteration struct {
	Queue  *state.Queue
	Change declare.Change
}

// IsRefused reports whether the file, or any step that it needs, is refused.
func (p *Plan) IsRefused() bool {
	return len(p.Report.Lines) > 0 && p.Report.Lines[0].Outcome == admin.ImportRefused
}

// AddLines adds refusals and notes to the report. The refusals come first, and so are the last to be omitted from a long report.
func (p *Plan) AddLines(lines ...admin.ImportLine) {
	all := append(p.Report.Lines, lines...)
	rank := func(l admin.ImportLine) int {
		return slices.Index([]string{admin.ImportRefused, admin.ImportIgnored, admin.ImportChanged}, l.Outcome)
	}
	slices.SortStableFunc(all, func(a, b admin.ImportLine) int { return cmp.Compare(rank(a), rank(b)) })
	p.Report.Lines = all[:min(len(all), admin.MaxImportLines)]
	p.Report.OmittedLines += len(all) - len(p.Report.Lines)
}

// planner holds the state of one call of Make.
type planner struct {
	*Plan
	file    *File
	options Options
	// defined has the objects of the file, changed those that differ from the cluster, and changedVHosts the virtual hosts of the latter.
	defined, changed map[object]bool
	changedVHosts    map[string]bool
	lines            []admin.ImportLine
}

// Make plans how to make the metadata match a file. It does not change before. The only error is that of o.Check.Interrupted.
func Make(f *File, before *state.State, o Options) (*Plan, error) {
	p := &planner{
		Plan: &Plan{owner: o.Owner, lists: map[string]*vhostList{}}, file: f, options: o, lines: slices.Clone(f.lines),
		defined: map[object]bool{}, changed: map[object]bool{}, changedVHosts: map[string]bool{},
	}
	p.Report = admin.ApplyReport{Changes: []admin.ApplyChange{}, Lines: []admin.ImportLine{}, Effects: []info.Effect{}}
	for _, e := range f.entries {
		p.defined[e.object] = true
	}
	p.reportUnknownSections()
	stored := listsOf(before)
	p.readLists(stored)

	existing := maps.Collect(objectsOf(before, f.vhosts))
	trial := state.NewTrial(before)
	p.Import = p.planImport(trial, f.entries, existing)
	p.describeImport(existing, trial.State())
	p.compareExisting(existing, trial.State())
	p.planRemovals(trial, p.findObsolete(trial.State()))
	p.restoreAutoDeleted(trial)
	p.planLists(before.Index())
	if len(p.Import) > 0 {
		p.Import = append(p.Import, stored.clearOrphans(trial.State())...)
	}
	p.finishReport(existing)
	if o.Check.Interrupted != nil {
		return p.Plan, o.Check.Interrupted()
	}
	return p.Plan, nil
}

func (p *planner) refuse(line admin.ImportLine) { p.lines = append(p.lines, line) }

// reportUnknownSections notes the lists that Warren does not know. With pruning they are refused, because the objects of a section whose name
// is mistyped would be removed.
func (p *planner) reportUnknownSections() {
	for _, name := range p.file.unknownSections {
		line := note(fmt.Sprintf("section '%s'", name), "a file of definitions has no such section", "correct its name, or remove it")
		if p.options.Prune {
			line.Outcome = admin.ImportRefused
		}
		p.lines = append(p.lines, line)
	}
}

// planImport returns the commands that create or update the objects of some entries, and carries them out in the trial. It leaves out the
// queues, exchanges and bindings that exist.
func (p *planner) planImport(trial *state.Trial, entries []entry, existing map[object]any) []state.Command {
	var definitions, last []admin.Definition
	var further []state.Command
	for _, e := range entries {
		user, isUser := existing[e.object].(userRecord)
		switch {
		case isUser:
			completed, clearing := p.completeUser(e, user)
			definitions = append(definitions, completed)
			if clearing != nil {
				further = append(further, clearing)
			}
		case existing[e.object] != nil && isReadableTopology(e):
			further = append(further, p.missingProtection(e, existing[e.object])...)
		case e.object.kind == kindBinding && p.refuseMissingEnd(e.object, existing):
		case e.object.kind == kindLimits && existing[object{vhost: e.object.vhost, kind: kindVHost, name: e.object.vhost}] == nil:
			// An exported virtual host may have more queues than its limit allows, if the limit was set after them.
			last = append(last, e.Definition)
		default:
			definitions = append(definitions, e.Definition)
		}
	}
	// Skipping lets the report show the rest of the file beside a refusal. A refused plan is never carried out.
	options := p.options.Check
	options.SkipRefused = true
	result := check.File(append(definitions, last...), trial.State(), options)
	// A line without a remedy only says that an existing object is overwritten, which the report's changes show in detail.
	p.lines = append(p.lines, slices.DeleteFunc(result.Report.Lines, func(l admin.ImportLine) bool {
		return l.Outcome == admin.ImportChanged && l.Remedy == ""
	})...)
	p.Report.OmittedLines += result.Report.OmittedLines
	commands := append(result.Commands, further...)
	for _, command := range commands {
		_, _ = trial.Do(command) // check.File has tried the commands on the same state
	}
	return commands
}

// isReadableTopology reports whether an entry is that of a queue, an exchange or a binding, and can be decoded.
func isReadableTopology(e entry) bool {
	var err error
	switch e.object.kind {
	case kindQueue:
		_, err = check.ReadQueue(e.Definition)
	case kindExchange:
		_, err = check.ReadExchange(e.Definition)
	case kindBinding: // identify has decoded it
	default:
		return false
	}
	return err == nil
}

// refuseMissingEnd refuses a binding whose source or destination is neither in the file nor in the cluster, and reports whether it did. An
// import skips such a binding, but here a mistyped name would let the correct binding be pruned without a replacement.
func (p *planner) refuseMissingEnd(binding object, existing map[object]any) bool {
	if binding.targetKind != kindQueue && binding.targetKind != kindExchange {
		p.refuse(refusal(binding, `its destination_type is neither "queue" nor "exchange"`, "correct it in the file"))
		return true
	}
	vhost := object{vhost: binding.vhost, kind: kindVHost, name: binding.vhost}
	for _, end := range binding.ends() {
		// The import creates the event exchange for its first binding, and the predeclared exchanges with a new virtual host.
		comesByItself := end.kind == kindExchange && (end.name == state.EventExchange || (end.belongsToBroker() && existing[vhost] == nil))
		if existing[end] == nil && !p.defined[end] && !comesByItself && !binding.belongsToBroker() {
			p.refuse(refusal(binding, fmt.Sprintf("there is no %s '%s'", end.kind, end.name), "add it to the file, or remove the binding"))
			return true
		}
	}
	return false
}

// describeImport reports the objects that the first phase adds or changes. These include the defaults that the configuration gives a new
// virtual host.
func (p *planner) describeImport(existing map[object]any, after *state.State) {
	imported := maps.Collect(objectsOf(after, p.file.vhosts))
	for o, record := range imported {
		if record == existing[o] || (o.belongsToBroker() && !p.defined[o]) {
			continue
		}
		if change := describe(o, fieldsOf(existing[o]), fieldsOf(record)); change.Action == admin.ActionAdd || len(change.Fields) > 0 {
			p.addChange(o, change)
		}
	}
	for _, e := range p.file.entries {
		if o := e.object; o.kind == kindLimits && existing[o] != nil && imported[o] == nil { // the entry has an empty list of limits
			p.addChange(o, describe(o, fieldsOf(existing[o]), fields{}))
		}
	}
}

// compareExisting compares the queues and exchanges that exist with their entries. The broker's own objects stay as the broker has them.
func (p *planner) compareExisting(existing map[object]any, after *state.State) {
	for _, e := range p.file.entries {
		switch record := existing[e.object].(type) {
		case *state.Queue:
			if wanted, err := check.ReadQueue(e.Definition); err == nil && !e.object.belongsToBroker() {
				p.compareQueue(after, e, record, wanted)
			}
		case *state.Exchange:
			if wanted, err := check.ReadExchange(e.Definition); err == nil {
				p.compareExchange(e, record, wanted)
			}
		}
	}
}

// restoreAutoDeleted plans to create those exchanges and bindings of the file again that the removals take with them. That happens to an
// auto-delete exchange when its last binding is pruned.
func (p *planner) restoreAutoDeleted(trial *state.Trial) {
	if len(p.Removals) == 0 || slices.ContainsFunc(p.lines, func(l admin.ImportLine) bool { return l.Outcome == admin.ImportRefused }) {
		return
	}
	left := maps.Collect(objectsOf(trial.State(), p.file.vhosts))
	lost := slices.DeleteFunc(slices.Clone(p.file.entries), func(e entry) bool {
		isRoute := e.object.kind == kindExchange || e.object.kind == kindBinding
		return !isRoute || left[e.object] != nil || !p.lists[e.object.vhost].kept[e.object.hash()]
	})
	if len(lost) > 0 {
		p.Finish = p.planImport(trial, lost, left)
	}
}

func (p *planner) addChange(o object, change admin.ApplyChange) {
	p.changed[o], p.changedVHosts[o.vhost] = true, true
	p.Report.Changes = append(p.Report.Changes, change)
	switch change.Action {
	case admin.ActionAdd:
		p.Report.Added++
	case admin.ActionChange:
		p.Report.Changed++
	default:
		p.Report.Removed++
	}
}

// finishReport counts the unchanged objects, and sorts and limits the changes and the lines.
func (p *planner) finishReport(existing map[object]any) {
	r := &p.Report
	for o := range p.defined {
		if existing[o] != nil && !p.changed[o] {
			r.Unchanged++
		}
	}
	// The reader of a long report needs the removals and the changes more than the additions.
	actions := []string{admin.ActionRemove, admin.ActionChange, admin.ActionAdd}
	slices.SortFunc(r.Changes, func(a, b admin.ApplyChange) int {
		return cmp.Or(cmp.Compare(slices.Index(actions, a.Action), slices.Index(actions, b.Action)), compareChanges(a, b))
	})
	r.OmittedChanges = max(len(r.Changes)-admin.MaxImportLines, 0)
	r.Changes = r.Changes[:len(r.Changes)-r.OmittedChanges]
	slices.SortStableFunc(r.Changes, compareChanges)
	p.AddLines(p.lines...)
}

// compareChanges orders changes by virtual host, kind and name. Runtime parameters, whose kinds are not listed here, come last.
func compareChanges(a, b admin.ApplyChange) int {
	lastToFirst := []string{
		kindBinding, kindQueue, kindExchange, kindOperatorPolicy, kindPolicy, kindTopicPermission, kindPermission, kindLimits, kindVHost,
		kindGlobal, kindUser,
	}
	order := cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(slices.Index(lastToFirst, b.Kind), slices.Index(lastToFirst, a.Kind)),
		cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	if order != 0 {
		return order
	}
	return cmp.Compare(jsonText(a.Fields), jsonText(b.Fields)) // bindings that differ only in their arguments
}
