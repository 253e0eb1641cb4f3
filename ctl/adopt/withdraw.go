package adopt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// An import deletes nothing. So an adoption's record lists the definitions that Warren has imported, and this file withdraws (deletes)
// those that the old cluster has deleted since. Definitions that an operator has made only in Warren are not on the list, and stay.

// Kinds of definitions that have no section or component of their own.
const (
	kindQueue    = "queue"
	kindExchange = "exchange"
)

// keyOf names a definition in parameter.Adoption.Imported.
func keyOf(kind string, names ...string) string { return kind + "\x00" + strings.Join(names, "\x00") }

// keys returns the keys (see keyOf) of a topology's exchanges and queues.
func (t topology) keys() map[string]string {
	all := map[string]string{}
	for o := range t.without(topology{}).objects() { // without also leaves out the amq.* exchanges
		if o.kind != "binding" {
			all[keyOf(o.kind, o.name)] = ""
		}
	}
	return all
}

// withdrawnDefinition is a definition that the old cluster does not have any more, or has with other properties.
type withdrawnDefinition struct {
	vhost, kind, name, exchange string
	differs                     bool // the old cluster still has it, with other properties
	// initial is true for the user guest that a new Warren cluster begins with, if the old cluster lacks that user.
	initial bool
	// dependent is an exchange or a queue that only Warren has, and that the deletion would harm.
	dependent object
}

// withdrawalOf is the inverse of keyOf: it describes the definition that a key names.
func withdrawalOf(vhost, key string) withdrawnDefinition {
	parts := append(strings.SplitN(key, "\x00", 3), "", "")
	return withdrawnDefinition{vhost: vhost, kind: parts[0], name: parts[1], exchange: parts[2]}
}

func (w withdrawnDefinition) String() string {
	switch w.kind {
	case admin.SectionUsers:
		return fmt.Sprintf("user '%s'", w.name)
	case admin.SectionGlobals:
		return fmt.Sprintf("global parameter '%s'", w.name)
	case admin.SectionVHosts:
		return fmt.Sprintf("vhost '%s'", w.vhost)
	case admin.SectionPermissions:
		return fmt.Sprintf("permissions of user '%s' in vhost '%s'", w.name, w.vhost)
	case admin.SectionTopicPermissions:
		return fmt.Sprintf("topic permissions of user '%s' for exchange '%s' in vhost '%s'", w.name, w.exchange, w.vhost)
	case admin.SectionPolicies:
		return fmt.Sprintf("policy '%s' in vhost '%s'", w.name, w.vhost)
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", w.kind, w.name, w.vhost)
}

// withdraw deletes the withdrawn definitions of a plan in Warren, except those that have to stay, and adds a line for each
// to the report. With dryRun it only reports.
func (s *Service) withdraw(ctx context.Context, p plan, dryRun bool, report *admin.ImportReport) error {
	for _, w := range p.withdrawn {
		cause, effect := "it was deleted in the old cluster", "so is here"
		if w.differs {
			cause, effect = "it has other properties in the old cluster", "is declared anew here with those"
		}
		if w.initial {
			cause, effect = "the old cluster has no such user", "the one that this cluster began with is deleted"
		}
		line := admin.ImportLine{Outcome: admin.ImportChanged, Subject: w.String(), Reason: cause + ", and " + effect}
		if why := s.keepReason(ctx, p, w); why != "" {
			line.Outcome, line.Reason, line.Remedy = admin.ImportIgnored, cause+", but "+why, "delete it in Warren if it should go"
			report.Ignored++
		} else {
			if !dryRun {
				if err := s.remove(ctx, w); err != nil {
					return fmt.Errorf("delete %s as the old cluster has: %w", w, err)
				}
			}
			report.Changed++
		}
		if slices.Contains(report.Lines, line) {
			continue
		}
		if len(report.Lines) < admin.MaxImportLines {
			report.Lines = append(report.Lines, line)
		} else {
			report.OmittedLines++
		}
	}
	return nil
}

// keepReason returns the reason why Warren keeps a definition that the old cluster has deleted, or "" if Warren deletes it too.
func (s *Service) keepReason(ctx context.Context, of plan, w withdrawnDefinition) (why string) {
	switch {
	case w.kind == admin.SectionUsers:
		s.View(func(st *state.State) {
			for _, p := range st.AllPermissions() {
				_, adopted := of.imported[p.Vhost]
				// A user stays who is needed in a virtual host that Warren serves and that is outside the plan. For the initial guest, a
				// virtual host without queues does not count.
				if p.User == w.name && !adopted && servedHere(st, p.Vhost) && !(w.initial && len(st.VhostQueues(p.Vhost)) == 0) {
					why = fmt.Sprintf("it has permissions in vhost '%s', which Warren serves", p.Vhost)
				}
			}
		})
	case w.dependent != object{}:
		why = fmt.Sprintf("that could take a binding of %s '%s' along, which cannot be imported again as it is", w.dependent.kind, w.dependent.name)
	case w.kind == kindQueue, w.kind == admin.SectionVHosts:
		if (warrenSide{Service: s, vhost: w.vhost}).mayHold(ctx, w.name) {
			why = "it may hold messages here"
		}
	case w.kind == kindExchange:
		delays := false
		s.View(func(st *state.State) { _, delays = st.Queue(w.vhost, state.HoldingQueue(w.name)) })
		if delays && (warrenSide{Service: s, vhost: w.vhost}).mayHold(ctx, state.HoldingQueue(w.name)) {
			why = "it may hold delayed messages here"
		}
	case slices.Contains(parameter.Components(), w.kind): // a shovel, an upstream or a set of upstreams
		why = "it begins to run in Warren at the switch" // operators clear links in the old cluster to make way for Warren's
		for _, l := range s.links(w.vhost) {
			if shovel, err := parameter.ParseShovel(string(l.Value)); l.Name == w.name && err == nil && (shovel.WholeQueue || shovel.Count >= 0) {
				why = "" // the shovel has finished and deleted itself
			}
		}
	}
	return why
}

// servedHere reports whether Warren is the home of a virtual host, which it also is for one that is not being adopted.
func servedHere(st *state.State, vhost string) bool {
	p := st.Adoption(vhost)
	if p == nil {
		return true
	}
	a, err := parameter.ParseAdoption(p.Value)
	return err != nil || a.Here
}

// remove deletes one definition in Warren. It is no error if the definition is gone already.
func (s *Service) remove(ctx context.Context, w withdrawnDefinition) (err error) {
	self, named := s.Node(s.Self), admin.ObjectName{VHost: w.vhost, Name: w.name}
	switch w.kind {
	case admin.SectionUsers:
		err = admin.DeleteUser.Do(ctx, self, admin.ObjectName{Name: w.name})
	case admin.SectionGlobals:
		err = admin.ClearGlobalParameter.Do(ctx, self, admin.ObjectName{Name: w.name})
	case admin.SectionVHosts:
		err = admin.DeleteVHost.Do(ctx, self, admin.VHostDeletion{Name: w.vhost, ForGood: true})
	case admin.SectionPermissions:
		err = admin.ClearPermissions.Do(ctx, self, info.Permission{User: w.name, VHost: w.vhost})
	case admin.SectionTopicPermissions:
		err = admin.ClearTopicPermissions.Do(ctx, self, admin.TopicPermissionsRemoval{User: w.name, VHost: w.vhost, Exchange: w.exchange})
	case admin.SectionPolicies:
		err = admin.ClearPolicy.Do(ctx, self, named)
	case check.ComponentOperator:
		err = admin.ClearOperatorPolicy.Do(ctx, self, named)
	case check.ComponentLimits:
		set := &state.SetVhostLimits{Vhost: w.vhost}
		s.View(func(st *state.State) { set.Limits = check.OwnLimits(st.VhostLimits(w.vhost)) })
		_, err = s.Propose(ctx, set)
	case kindQueue:
		_, err = admin.DeleteQueue.Ask(ctx, self, admin.QueueDeletion{VHost: w.vhost, Name: w.name, IfEmpty: true, ForGood: true})
	case kindExchange:
		_, err = s.Propose(ctx, &state.DeleteExchange{Vhost: w.vhost, Name: w.name})
	default:
		err = admin.ClearParameter.Do(ctx, self, admin.ParameterName{VHost: w.vhost, Component: w.kind, Name: w.name})
	}
	var refused *admin.Error
	if errors.Is(err, state.ErrNotFound) || errors.As(err, &refused) && (refused.Code == admin.CodeNotFound || refused.Code == admin.CodeNoSuchUser) {
		return nil
	}
	return err
}

// withdrawn returns the record's imported definitions that are not in has, the keys of the old cluster's current definitions.
func (r record) withdrawn(has map[string]string) (all []withdrawnDefinition) {
	for _, key := range slices.Sorted(maps.Keys(r.Imported)) {
		if _, ok := has[key]; !ok {
			all = append(all, withdrawalOf(r.vhost, key))
		}
	}
	return all
}

// withdrawInitialGuest adds the user guest to a plan's deletions, if the old cluster lacks that user and nobody has changed the user
// in Warren. Otherwise the migration would end with an administrator whose password everybody knows.
func (s *Service) withdrawInitialGuest(p *plan, settings []entry) {
	const guest = "guest"
	w := withdrawnDefinition{kind: admin.SectionUsers, name: guest, initial: true}
	if slices.ContainsFunc(settings, func(e entry) bool { return e.key() == keyOf(w.kind, guest) }) ||
		slices.ContainsFunc(p.withdrawn, func(other withdrawnDefinition) bool { return other.String() == w.String() }) {
		return
	}
	s.View(func(st *state.State) {
		if u, exists := st.User(guest); exists && u.CheckPassword(guest) && slices.Contains(u.Tags, "administrator") {
			p.withdrawn = append(p.withdrawn, w)
		}
	})
}

// appendWarrenOnlyNotes adds notes about the permissions, policies and users with tags that only Warren has.
func (s *Service) appendWarrenOnlyNotes(notes []string, r record, settings []entry) []string {
	s.View(func(st *state.State) {
		notes = append(notes, surplus(r, settings, st.Permissions(r.vhost), st.Policies(r.vhost, false), st.Policies(r.vhost, true))...)
		own := except(st.Users(), func(u *state.User) bool {
			_, imported := r.Imported[keyOf(admin.SectionUsers, u.Name)]
			return imported
		})
		notes = append(notes, warrenOnlyUsers(settings, own, notes)...)
	})
	return notes
}

// surplus notes the permissions and policies that only Warren has, and that were not imported. They may be meant for Warren: the operator
// decides.
func surplus(r record, settings []entry, permissions []*state.Permission, policies, operators []*state.Policy) (out []string) {
	theirs := map[string]string{}
	maps.Copy(theirs, r.Imported)
	for _, e := range settings {
		if e.VHost == r.vhost {
			theirs[e.key()] = ""
		}
	}
	note := func(kind, text, name string) {
		if _, ok := theirs[keyOf(kind, name)]; !ok {
			out = append(out, fmt.Sprintf("vhost '%s': only Warren has %s '%s'; clear it unless it should apply after the switch", r.vhost, text, name))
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

// warrenOnlyUsers notes the users who can manage Warren and are not in the old cluster, such as one who was deleted there
// and is still in a file of definitions. They need no permission in a virtual host to be dangerous.
func warrenOnlyUsers(settings []entry, users []*state.User, noted []string) (out []string) {
	theirs := map[string]bool{}
	for _, e := range settings {
		theirs[e.key()] = true
	}
	for _, u := range users {
		note := fmt.Sprintf("only Warren has the user '%s', with the tags %s; delete the user unless that is meant", u.Name, strings.Join(u.Tags, ", "))
		if len(u.Tags) > 0 && !theirs[keyOf(admin.SectionUsers, u.Name)] && !slices.Contains(noted, note) {
			out = append(out, note)
		}
	}
	return out
}
