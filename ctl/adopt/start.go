package adopt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file starts an adoption, and imports the old cluster's definitions into Warren. Settings are all definitions except exchanges,
// queues and bindings. Each adopted virtual host has a record, whose Imported lists the keys of the definitions that were imported. In a
// record, Here means that Warren already serves the virtual host, Skip that unsupported definitions are left out, and settingsOnly that a
// move of messages is under way, during which only some settings are imported.

// entry is an object of the old cluster's definitions.
type entry struct {
	definition                             admin.Definition
	Name, VHost, User, Component, Exchange string
}

// key names the definition in the record's list of what is imported.
func (e entry) key() string {
	if e.definition.Section == admin.SectionTopicPermissions {
		return keyOf(e.definition.Section, e.User, e.Exchange)
	}
	return keyOf(cmp.Or(e.Component, e.definition.Section), cmp.Or(e.User, e.Name))
}

// digest is a hash of a user's definition, by which a later import notices a change. It is empty for other definitions.
func (e entry) digest() string {
	if e.definition.Section != admin.SectionUsers {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(e.definition.JSON)))
}

func hasVHost(settings []entry, name string) bool {
	return slices.ContainsFunc(settings, func(e entry) bool { return e.definition.Section == admin.SectionVHosts && e.VHost == name })
}

// settings are the old cluster's definitions without exchanges, queues and bindings.
func (o rabbitSide) settings(ctx context.Context) (out []entry, err error) {
	var text json.RawMessage
	if err := o.get(ctx, "definitions", &text); err != nil {
		return nil, err
	}
	all, err := definitions.Parse(text)
	for _, d := range all {
		if d.Section == admin.SectionExchanges || d.Section == admin.SectionQueues || d.Section == admin.SectionBindings {
			continue
		}
		e := entry{definition: d}
		_ = json.Unmarshal([]byte(d.JSON), &e) // the import reports what cannot be read
		if d.Section == admin.SectionVHosts {
			e.VHost = e.Name
		}
		if e.Component != "exchange-delete-in-progress" { // an internal marker of RabbitMQ
			out = append(out, e)
		}
	}
	return out, err
}

// plan lists the imports and deletions that make Warren's definitions match the old cluster's.
type plan struct {
	definitions []admin.Definition
	withdrawn   []withdrawnDefinition
	// imported holds the keys of the definitions that each virtual host's adoption record listed before this plan.
	imported map[string]map[string]string
	// known holds, by virtual host, the keys that the record listed before or lists now.
	known map[string]map[string]string
	// users are the digests of the users among the definitions, by their keys.
	users map[string]string
	// permitted are the keys of the users who have permissions in the old cluster, by virtual host.
	permitted map[string][]string
	// strict means that nothing is imported while Warren has an exchange or a queue with different properties.
	strict bool
}

// plan makes a plan for the virtual hosts in of and their users. With shared, it also covers all other users and the global parameters. It
// updates the records' lists of imported definitions.
func (s *Service) plan(ctx context.Context, settings []entry, of []*record, shared bool) (p plan, err error) {
	p.imported, p.users = map[string]map[string]string{}, map[string]string{}
	p.known, p.permitted = map[string]map[string]string{}, map[string][]string{}
	take := make([]bool, len(settings))
	var objects []admin.Definition
	for _, r := range of {
		more, now, err := s.objects(ctx, *r)
		if err != nil {
			return p, err
		}
		s.choose(*r, settings, shared, take, now)
		objects, p.withdrawn = append(objects, more...), append(p.withdrawn, r.withdrawn(now)...)
		p.known[r.vhost] = maps.Clone(now)
		maps.Copy(p.known[r.vhost], r.Imported)
		p.imported[r.vhost], r.Imported = r.Imported, now
	}
	for i, e := range settings {
		if take[i] {
			p.definitions = append(p.definitions, e.definition)
		}
		if take[i] && e.definition.Section == admin.SectionUsers {
			p.users[e.key()] = e.digest()
		}
		if e.definition.Section == admin.SectionPermissions {
			p.permitted[e.VHost] = append(p.permitted[e.VHost], keyOf(admin.SectionUsers, e.User))
		}
	}
	p.definitions = append(p.definitions, objects...)
	return p, nil
}

// objects returns the exchanges, queues and bindings to import, and the keys that the record is to list in addition to those of the
// settings.
func (s *Service) objects(ctx context.Context, r record) ([]admin.Definition, map[string]string, error) {
	if r.settingsOnly {
		keys := map[string]string{}
		maps.Copy(keys, r.Imported)
		maps.DeleteFunc(keys, func(key, _ string) bool { return followsDuringMove(key) })
		return nil, keys, nil
	}
	t, err := s.old(r).topology(ctx)
	if err != nil {
		return nil, nil, err
	}
	all, err := t.without(topology{}).entries() // without also leaves out the amq.* exchanges
	return all, t.keys(), err
}

// choose sets take[i] for each setting that must be imported for the virtual host, and adds to now the keys of all settings that the
// virtual host has from the old cluster. With shared, those include all users and the global parameters. A user is imported again only
// after a change in the old cluster, because another virtual host may have switched, and the user may have been changed or deleted in
// Warren since.
func (s *Service) choose(r record, settings []entry, shared bool, take []bool, now map[string]string) {
	users := map[string]bool{}
	for _, e := range settings {
		users[e.User] = users[e.User] || e.VHost == r.vhost
	}
	deleted := map[string]bool{}
	for i, e := range settings { // users come first
		before, known := r.Imported[e.key()]
		user := e.definition.Section == admin.SectionUsers
		hasPermissions := user && users[e.Name]
		neededGlobal := e.VHost == "" && (shared || known || hasPermissions)
		leftToMover := r.settingsOnly && !followsDuringMove(e.key())
		if (e.VHost != r.vhost && !neededGlobal) || leftToMover {
			continue
		}
		now[e.key()] = e.digest()
		switch {
		case user && known && before == e.digest(): // unchanged in the old cluster, so only note whether Warren has deleted the user
			s.View(func(st *state.State) { _, exists := st.User(e.Name); deleted[e.Name] = !exists })
		// The permissions of a user whom Warren has deleted are not imported, and global parameters only with shared.
		case deleted[e.User], e.VHost == "" && !user && !shared:
		default:
			take[i] = true
		}
	}
}

// apply carries out a plan: it deletes the withdrawn definitions, and then imports the others and writes the records as one change. It does
// nothing if the import would be refused. Objects that the old cluster has redeclared with different properties are replaced. The second
// result names the objects whose properties still differ in Warren.
func (s *Service) apply(ctx context.Context, p plan, dryRun bool, o check.Options, records []*record) (admin.ImportReport, []string, error) {
	o.Adopted = true
	trial, err := s.Import(ctx, p.definitions, true, o) // a dry run
	if err != nil || trial.Report.Refused > 0 && !o.SkipRefused {
		return trial.Report, nil, err
	}
	// A definition that was imported earlier and now differs is withdrawn, so that the import creates it anew.
	for _, vhost := range slices.Sorted(maps.Keys(p.imported)) {
		for key := range p.imported[vhost] {
			if w := withdrawalOf(vhost, key); len(trial.Differing) > 0 && slices.Contains(trial.Differing, w.String()) {
				w.differs = true
				p.withdrawn = append(p.withdrawn, w)
			}
		}
	}
	if err := s.findDependents(ctx, p); err != nil {
		return trial.Report, nil, err
	}
	if dryRun {
		err = s.withdraw(ctx, p, true, &trial.Report)
		return trial.Report, trial.Differing, err
	}

	var deletions admin.ImportReport
	// After the deletions, a second dry run shows which objects still differ.
	if err = s.withdraw(ctx, p, false, &deletions); err == nil && len(trial.Differing) > 0 {
		trial, err = s.Import(ctx, p.definitions, true, o)
	}
	if len(trial.Differing) > 0 && p.strict {
		return deletions, trial.Differing, err
	}
	if err != nil {
		return deletions, nil, err
	}
	var updates []state.Command
	for _, r := range s.shareUsers(p, records) {
		updates = append(updates, r.update())
	}
	result, err := s.Import(ctx, p.definitions, false, o, updates...)
	report := result.Report
	report.Lines, report.OmittedLines = append(report.Lines, deletions.Lines...), report.OmittedLines+deletions.OmittedLines
	report.Changed, report.Ignored = report.Changed+deletions.Changed, report.Ignored+deletions.Ignored
	return report, result.Differing, err
}

// Start answers admin.StartAdoption. For a virtual host that has already switched to Warren, it only updates the addresses and options.
func (s *Service) Start(ctx context.Context, q admin.AdoptionStart) (report admin.AdoptionReport, err error) {
	err = repeatIfStale(func() (err error) { report, err = s.start(ctx, q); return err })
	return report, err
}

// start examines the selected virtual hosts of the old cluster, imports their definitions, and writes their records. It
// imports nothing if one of them is refused.
func (s *Service) start(ctx context.Context, q admin.AdoptionStart) (report admin.AdoptionReport, err error) {
	if err := s.checkNotSealed(); err != nil {
		return report, err
	}
	a := parameter.Adoption{URIs: q.URIs, MapNodes: q.MapNodes, Skip: q.SkipUnsupported, Phase: parameter.Settled}
	if a.Management, err = managementOf(q.URIs, q.Management); err != nil {
		return report, err
	}
	if a.Cluster, err = s.old(record{Adoption: a}).id(ctx); err != nil {
		return report, err
	}
	settings, err := s.old(record{Adoption: a}).settings(ctx)
	if err != nil {
		return report, err
	}
	var all, imported []*record // imported are those that the old cluster still serves
	var refusals []error
	var comparison settingsComparison
	for _, e := range settings {
		if e.definition.Section != admin.SectionVHosts || q.VHost != "" && e.VHost != q.VHost {
			continue
		}
		r, err := s.inspect(ctx, e.VHost, a, settings, &report, &comparison)
		if err == nil && len(all) == 0 { // the addresses are the same for all
			if err = s.old(r).checkSingleCluster(ctx); amqpclient.HasReplyCode(err, door.AccessRefused) {
				err = nil // a read-only user may inspect and start; the switch repeats the check
			}
		}
		if err != nil {
			refusals = append(refusals, fmt.Errorf("vhost '%s': %w", e.VHost, err))
			if len(refusals) == mostNamed {
				break
			}
			continue
		}
		r.settingsOnly = r.Phase != parameter.Settled
		all = append(all, &r)
		if !r.Here {
			imported = append(imported, &r)
		}
	}
	if len(refusals) > 0 {
		return report, errors.Join(refusals...)
	}
	if len(all) == 0 {
		return report, fmt.Errorf("the old cluster has no vhost '%s'", q.VHost)
	}
	if len(imported) > 0 {
		report.Notes = append(report.Notes, s.notesOnSettings(ctx, s.old(*imported[0]), comparison)...)
	}
	// Shared definitions are imported only if all virtual hosts are selected, and none has switched yet.
	p, err := s.plan(ctx, settings, imported, q.VHost == "" && len(imported) == len(all))
	if err != nil {
		return report, err
	}
	if q.VHost == "" {
		_, deleted := s.recordsOfOldCluster(settings, q.URIs)
		deleted = except(deleted, func(r *record) bool { return r.ofAnotherCluster(a) })
		if err := s.planDeleted(ctx, &p, settings, deleted, imported); err != nil {
			return report, err
		}
		s.withdrawInitialGuest(&p, settings)
	}
	report.Import, _, err = s.apply(ctx, p, q.DryRun, check.Options{MapNodes: a.MapNodes, SkipRefused: a.Skip}, all)
	return report, err
}

// inspect examines one virtual host in both clusters, and adds its figures and findings to the report, and what it reveals of the old
// cluster's configuration to comparison. It returns the record with the addresses and options of a. It refuses a new adoption of a virtual
// host that is in use in Warren.
func (s *Service) inspect(
	ctx context.Context, vhost string, a parameter.Adoption, settings []entry, report *admin.AdoptionReport, comparison *settingsComparison,
) (record, error) {
	r, err := s.record(vhost)
	fresh := errors.Is(err, errNotAdopted)
	if !fresh {
		if err != nil {
			return r, err
		}
		a.Here, a.Phase, a.Withheld, a.Return, a.Handover, a.Imported = r.Here, r.Phase, r.Withheld, r.Return, r.Handover, r.Imported
		a.Report = r.Report
	}
	if r.ofAnotherCluster(a) {
		a.Imported = map[string]string{}
		report.Notes = append(report.Notes, fmt.Sprintf("vhost '%s': these nodes have another internal_cluster_id than those adopted so far. "+
			"What the earlier cluster holds is neither moved nor counted any more, and what Warren has imported from it stays", vhost))
	}
	r.Adoption = a
	conn, err := s.old(r).dial(ctx)
	if err != nil {
		return r, err
	}
	defer conn.Close() // if the address is this cluster's own, the connection is counted below
	ours, err := takeSnapshot(ctx, s.here(r))
	if err != nil {
		return r, err
	}
	if fresh && (ours.Clients > 0 || ours.Messages > 0) {
		return r, fmt.Errorf("it is in use in Warren (clients: %d, messages: %d), or the address is Warren's own. Choose others with --vhost",
			ours.Clients, ours.Messages)
	}
	if unknown := names(ours.queues, queue.mayHold); fresh && len(unknown) > 0 {
		return r, fmt.Errorf("it may be in use in Warren: the queues %s are down or do not answer. Start their nodes, or delete them", listNames(unknown))
	}
	if err := s.checkNoRestore(); fresh && err != nil {
		return r, err
	}
	theirs, err := takeSnapshot(ctx, s.old(r))
	if err != nil {
		return r, err
	}
	v, err := s.old(r).overview(ctx)
	if err != nil {
		return r, err
	}
	e, err := takeInventory(ctx, s.old(r), theirs)
	e.release, e.mqttPorts, e.linkedToOldNodes = v.Release, v.mqttPorts(), r.linksToOldNodes(e.links)
	comparison.addVHost(e, conn.Offer, v, s.Limits)
	if err == nil && !r.Here && !fresh { // before the start, Warren may lack the virtual host
		e.destinationQueues, err = predictDestination(ctx, s.old(r), s.here(r), e.queues, r)
	}
	report.VHosts = append(report.VHosts, info.Adoption{VHost: vhost, Home: r.home(), Phase: string(r.Phase), Old: theirs.VHostCounts, Warren: ours.VHostCounts})
	for _, f := range e.findings() {
		report.Notes = append(report.Notes, fmt.Sprintf("vhost '%s': %s", vhost, f))
	}
	if !r.Here {
		report.Notes = s.appendWarrenOnlyNotes(report.Notes, r, settings)
	}
	return r, err
}

// reimport brings Warren's definitions in line with the old cluster's, and writes the record with them.
func (s *Service) reimport(ctx context.Context, r record, settings []entry) (report admin.ImportReport, err error) {
	p, err := s.plan(ctx, settings, []*record{&r}, false)
	if err != nil {
		return report, err
	}
	p.strict = true
	report, differing, err := s.apply(ctx, p, false, check.Options{MapNodes: r.MapNodes, SkipRefused: r.Skip}, []*record{&r})
	switch {
	case err != nil || report.Imported:
	case len(differing) > 0:
		err = fmt.Errorf("these have other properties in Warren than in the old cluster; delete them in Warren once no message is in them or delayed for them, "+
			"and bind them again after the switch. An exchange cannot be deleted while clients are passed through: declare it in the old cluster "+
			"as Warren has it, or switch with --force and declare it anew: %s", listNames(withReasons(differing, report)))
	default:
		err = fmt.Errorf("the old cluster has definitions that Warren does not support: %s", report.Refusals())
	}
	return report, err
}

// checkSupported says which definitions reimport would refuse, and changes nothing.
func (s *Service) checkSupported(ctx context.Context, r record, settings []entry) error {
	p, err := s.plan(ctx, settings, []*record{&r}, false)
	if err != nil || r.Skip {
		return err
	}
	trial, err := s.Import(ctx, p.definitions, true, check.Options{MapNodes: r.MapNodes, Adopted: true})
	if err == nil && trial.Report.Refused > 0 {
		err = fmt.Errorf("the old cluster has definitions that Warren does not support: %s", trial.Report.Refusals())
	}
	return err
}

// withReasons adds to the names of definitions why they have stayed, where the report says so.
func withReasons(subjects []string, report admin.ImportReport) []string {
	subjects = slices.Clone(subjects)
	for _, line := range report.Lines {
		if i := slices.Index(subjects, line.Subject); i >= 0 && line.Outcome == admin.ImportIgnored {
			subjects[i] += " (" + line.Reason + ")"
		}
	}
	return subjects
}
