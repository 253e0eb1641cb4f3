package adopt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// entry is an object of the old cluster's definitions.
type entry struct {
	definition                   admin.Definition
	Name, VHost, User, Component string
}

// settings are the old cluster's definitions without exchanges, queues and bindings.
func (o old) settings(ctx context.Context) (out []entry, err error) {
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
		out = append(out, e)
	}
	return out, err
}

// definitions are those of some virtual hosts and of their users; with shared, also all other users and the global parameters.
func (s *Service) definitions(ctx context.Context, settings []entry, of []record, shared bool) (out []admin.Definition, err error) {
	vhosts, users := map[string]bool{}, map[string]bool{}
	for _, r := range of {
		vhosts[r.vhost] = true
	}
	for _, e := range settings {
		users[e.User] = users[e.User] || vhosts[e.VHost]
	}
	for _, e := range settings {
		if vhosts[e.VHost] || e.VHost == "" && shared || e.definition.Section == admin.SectionUsers && users[e.Name] {
			out = append(out, e.definition)
		}
	}
	for _, r := range of {
		t, err := s.old(r).topology(ctx)
		if err != nil {
			return nil, err
		}
		more, err := t.without(topology{}).entries()
		if err != nil {
			return nil, err
		}
		out = append(out, more...)
	}
	return out, nil
}

// Start answers admin.StartAdoption. A virtual host that has left the old cluster, or is moving, only gets the new addresses and options.
func (s *Service) Start(ctx context.Context, q admin.AdoptionStart) (report admin.AdoptionReport, err error) {
	a := parameter.Adoption{URIs: q.URIs, MapNodes: q.MapNodes, Skip: q.SkipUnsupported, Phase: parameter.Settled}
	if a.Management, err = managementOf(q.URIs, q.Management); err != nil {
		return report, err
	}
	settings, err := s.old(record{Adoption: a}).settings(ctx)
	if err != nil {
		return report, err
	}
	var imported []record
	var updates []state.Command
	for _, e := range settings {
		if e.definition.Section != admin.SectionVHosts || q.VHost != "" && e.VHost != q.VHost {
			continue
		}
		r, err := s.look(ctx, e.VHost, a, settings, &report)
		if err != nil {
			return report, fmt.Errorf("vhost '%s': %w", e.VHost, err)
		}
		if updates = append(updates, r.update()); !r.Here && r.Phase == parameter.Settled {
			imported = append(imported, r)
		}
	}
	if len(updates) == 0 {
		return report, fmt.Errorf("the old cluster has no vhost '%s'", q.VHost)
	}
	all, err := s.definitions(ctx, settings, imported, q.VHost == "" && len(imported) == len(updates))
	if err != nil {
		return report, err
	}
	result, err := s.Import(ctx, all, q.DryRun, check.Options{MapNodes: a.MapNodes, Skip: a.Skip}, updates...)
	report.Import = result.Report
	return report, err
}

// look adds a virtual host to the report, and returns its record with the addresses and options of a.
func (s *Service) look(ctx context.Context, vhost string, a parameter.Adoption, settings []entry, report *admin.AdoptionReport) (record, error) {
	r, err := s.record(vhost)
	fresh := errors.Is(err, errNotAdopted)
	if !fresh {
		if err != nil {
			return r, err
		}
		a.Here, a.Phase, a.Withheld = r.Here, r.Phase, r.Withheld
	}
	r.Adoption = a
	conn, err := s.old(r).dial(ctx)
	if err != nil {
		return r, err
	}
	defer conn.Close() // if the address is this cluster's own, the connection is counted below
	ours, err := takeStock(ctx, s.here(r))
	if err != nil {
		return r, err
	}
	if fresh && (ours.Clients > 0 || ours.Messages > 0) {
		return r, fmt.Errorf("it is in use in Warren (clients: %d, messages: %d), or the address is Warren's own. Choose others with --vhost",
			ours.Clients, ours.Messages)
	}
	theirs, err := takeStock(ctx, s.old(r))
	if err != nil {
		return r, err
	}
	t, err := s.old(r).topology(ctx)
	report.VHosts = append(report.VHosts, info.Adoption{VHost: vhost, Home: r.home(), Phase: string(r.Phase), Old: theirs.Census, Warren: ours.Census})
	report.Notes = append(report.Notes, notes(vhost, theirs, t, settings)...)
	if !r.Here {
		s.View(func(st *state.State) {
			report.Notes = append(report.Notes, surplus(vhost, settings, st.Permissions(vhost), st.Policies(vhost, false), st.Policies(vhost, true))...)
		})
	}
	return r, err
}

// notes say what a move does not carry over as it is (docs/moving.md).
func notes(vhost string, theirs stock, t topology, settings []entry) (out []string) {
	note := func(text string, about []string) {
		if len(about) > 0 {
			out = append(out, fmt.Sprintf("vhost '%s': %s: %s", vhost, text, some(about)))
		}
	}
	var certified, jobs []string
	for _, c := range theirs.clients {
		if c.Mechanism == "EXTERNAL" {
			certified = append(certified, c.Name)
		}
	}
	for _, e := range settings {
		if e.VHost == vhost && slices.Contains(parameter.Components(), e.Component) {
			jobs = append(jobs, e.Name)
		}
	}
	byType := map[string][]string{}
	for _, x := range t.Exchanges {
		byType[x.Type] = append(byType[x.Type], x.Name)
	}
	ahead := long(theirs.queues)
	note("streams stay behind", names(theirs.queues, func(q queue) bool { return q.Type == "stream" }))
	note("exclusive and auto-delete queues do not move; their clients declare them again",
		names(theirs.queues, func(q queue) bool { return q.Exclusive || q.AutoDelete }))
	note("consumers of long queues wait while these are copied", ahead)
	note("length limits and TTLs still apply while consumers wait; drain these queues first",
		names(theirs.queues, func(q queue) bool { return q.limited() && slices.Contains(ahead, q.Name) }))
	note("a move that is interrupted counts towards the delivery limit of the messages under way; raise a low limit first",
		names(theirs.queues, func(q queue) bool { return q.Type == "quorum" }))
	note("delayed messages come over when they are due; finish after the longest delay", byType[state.DelayedExchange])
	note("the history of exchanges starts empty", byType[state.HistoryExchange])
	note("logins by certificate cannot be passed through; stop these clients for the switch", certified)
	note("shovels and federation begin in Warren at the switch; clear them in the old cluster before it", jobs)
	return out
}

// surplus notes the permissions and policies that only Warren has. An import removes nothing, so what was withdrawn in the old cluster would apply
// again after the switch. They may as well be meant for Warren: the operator decides.
func surplus(vhost string, settings []entry, permissions []*state.Permission, policies, operators []*state.Policy) (out []string) {
	theirs := map[object]bool{}
	for _, e := range settings {
		if e.VHost == vhost {
			theirs[object{cmp.Or(e.Component, e.definition.Section), cmp.Or(e.User, e.Name)}] = true
		}
	}
	note := func(kind, text, name string) {
		if !theirs[object{kind, name}] {
			out = append(out, fmt.Sprintf("vhost '%s': only Warren has %s '%s'; clear it unless it should apply after the switch", vhost, text, name))
		}
	}
	for _, p := range permissions {
		note(admin.SectionPermissions, "permissions of user", p.User)
	}
	for _, p := range policies {
		note(admin.SectionPolicies, "policy", p.Name)
	}
	for _, p := range operators {
		note(check.ComponentOperator, "operator policy", p.Name)
	}
	return out
}

// refresh imports what has changed in the old cluster, and writes the record with it.
func (s *Service) refresh(ctx context.Context, r record) (report admin.ImportReport, err error) {
	settings, err := s.old(r).settings(ctx)
	if err != nil {
		return report, err
	}
	all, err := s.definitions(ctx, settings, []record{r}, false)
	if err != nil {
		return report, err
	}
	o := check.Options{MapNodes: r.MapNodes, Skip: r.Skip}
	result, err := s.Import(ctx, all, true, o)
	if err == nil && len(result.Differing) > 0 {
		return report, fmt.Errorf("these have other properties in Warren than in the old cluster; delete them in Warren: %s", some(result.Differing))
	}
	if err == nil {
		result, err = s.Import(ctx, all, false, o, r.update())
	}
	if err == nil && !result.Report.Imported {
		err = fmt.Errorf("the old cluster has definitions that Warren does not support: %s", result.Report.Refusals())
	}
	return result.Report, err
}
