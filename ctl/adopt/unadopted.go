package adopt

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// The old cluster may have virtual hosts that are not being adopted: they were created after the start, were left out of it, or are
// finished. No mover counts their messages, so this file checks what switching off the old cluster would lose of them.

// Unadopted answers admin.FindUnadopted. It asks each old cluster that an adoption record names for its virtual hosts, and checks those that
// have no record. The Faults of the result say what switching off would lose.
func (s *Service) Unadopted(ctx context.Context, c admin.AdoptionChange) (out admin.UnadoptedReport, err error) {
	var all []*state.Parameter
	s.View(func(st *state.State) { all = st.AllParameters() })
	var clusters []record
	imported := map[string]bool{}
	for _, p := range all {
		if p.Component != state.ComponentAdoption {
			continue
		}
		a, err := parameter.ParseAdoption(p.Value)
		if err != nil {
			return out, err
		}
		for key := range a.Imported {
			imported[key] = true
		}
		if !slices.ContainsFunc(clusters, func(r record) bool { return slices.Equal(r.Management, a.Management) }) {
			clusters = append(clusters, record{Adoption: a})
		}
	}
	for _, r := range clusters {
		settings, err := s.old(r).settings(ctx)
		if err != nil {
			return out, fmt.Errorf("list the old cluster's virtual hosts: %w", err)
		}
		for _, e := range settings {
			if e.definition.Section == admin.SectionVHosts && s.parameter(e.VHost) == nil {
				r.vhost, r.Here = e.VHost, true // Here treats Warren as the home: no switch will clear its shovels, so they count as clients
				s.checkUnadopted(ctx, r, c.IgnoreClients, &out)
			}
		}
		if users := s.newUsers(settings, imported); len(users) > 0 {
			out.Notes = append(out.Notes, "Warren lacks these users of the old cluster: "+listNames(users))
		}
	}
	out.Faults, out.Notes = slices.Compact(slices.Sorted(slices.Values(out.Faults))), slices.Compact(slices.Sorted(slices.Values(out.Notes)))
	return out, nil
}

// newUsers names the old cluster's users that Warren has never had. A switch imports only the users of its own virtual host.
func (s *Service) newUsers(settings []entry, imported map[string]bool) (all []string) {
	s.View(func(st *state.State) {
		all = filterMap(settings, func(e entry) (string, bool) {
			_, exists := st.User(e.Name)
			return e.Name, e.definition.Section == admin.SectionUsers && !exists && !imported[e.key()]
		})
	})
	return all
}

// checkUnadopted adds to out what a virtual host that is not being adopted would lose if the old cluster were switched off.
func (s *Service) checkUnadopted(ctx context.Context, r record, ignoreClients bool, out *admin.UnadoptedReport) {
	fault := func(text string, args ...any) {
		out.Faults = append(out.Faults, fmt.Sprintf("vhost '%s' of the old cluster is not being adopted, and ", r.vhost)+fmt.Sprintf(text, args...))
	}
	exists := false
	s.View(func(st *state.State) {
		exists = slices.ContainsFunc(st.Vhosts(), func(v *state.Vhost) bool { return v.Name == r.vhost })
	})
	if !exists {
		fault("Warren lacks it")
		return
	}
	ours, err := s.here(r).queues(ctx, true) // true: with the numbers of messages
	var theirs snapshot
	if err == nil {
		theirs, err = takeSnapshot(ctx, s.old(r))
	}
	if err != nil {
		fault("cannot be counted: %v", err)
		return
	}
	// A copied stream keeps its messages in the old cluster, and only an adoption compares streams. So a stream that has messages in Warren
	// gets only a note.
	filled := names(ours, func(q queue) bool { return q.isStream() && q.mayHold() })
	copied := func(q queue) bool { return q.isStream() && slices.Contains(filled, q.Name) }
	if left := names(theirs.queues, func(q queue) bool { return q.mayHold() && !copied(q) }); len(left) > 0 {
		fault("has messages in %s", listNames(left))
	} else if err := s.checkNoHiddenMessages(ctx, r, theirs.queues, ignoreClients); err != nil {
		fault("%v", err)
	} else if theirs.Clients > 0 && !ignoreClients {
		fault("has %d clients", theirs.Clients)
	}
	if streams := names(theirs.queues, copied); len(streams) > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf("vhost '%s' is not being adopted, so its streams were not compared: %s", r.vhost, listNames(streams)))
	}
}

// checkNoHiddenMessages checks for messages that the list of queues does not show: delayed ones, and those of the last few seconds.
func (s *Service) checkNoHiddenMessages(ctx context.Context, r record, all []queue, ignoreClients bool) error {
	delayed, err := s.old(r).delays(ctx)
	if err == nil {
		err = delayed.countable(ctx, s.old(r))
	}
	if err != nil {
		return fmt.Errorf("cannot be counted: %w", err)
	}
	if left := delayed.waiting(); len(left) > 0 {
		return fmt.Errorf("has delayed messages in %s", listNames(left))
	}
	if replicated := except(all, func(q queue) bool { return q.Type != quorum }); len(replicated) > 0 {
		if err := checkQueuesEmpty(ctx, s.old(r), replicated, ignoreClients); err != nil {
			return fmt.Errorf("is not known to be empty: %w", err)
		}
	}
	return nil
}
