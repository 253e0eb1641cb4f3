package adopt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file handles a virtual host that was deleted in the old cluster while it was being adopted. Deleting it in Warren also deletes its
// adoption record, which lists the users that were imported for it. So those users are updated first, and are then added to the records of
// the other virtual hosts, whose imports keep them up to date. Otherwise a user whom the old cluster deletes later would keep a login in
// Warren.

// recordsOfOldCluster returns the adoption records of the virtual hosts that are served by the old cluster at one of uris. living are those that
// still appear in settings, the old cluster's definitions. deleted are those that no longer appear and are not moving.
func (s *Service) recordsOfOldCluster(settings []entry, uris []string) (living, deleted []*record) {
	var vhosts []*state.Vhost
	s.View(func(st *state.State) { vhosts = st.Vhosts() })
	for _, v := range vhosts {
		r, err := s.record(v.Name)
		sameCluster := slices.ContainsFunc(r.URIs, func(ours string) bool {
			return slices.ContainsFunc(uris, func(given string) bool { return parameter.Redact(given) == parameter.Redact(ours) })
		})
		switch {
		case err != nil || !sameCluster || r.Here: // Here: Warren serves the virtual host already
		case hasVHost(settings, v.Name):
			living = append(living, &r)
		case r.Phase == parameter.Settled:
			deleted = append(deleted, &r)
		}
	}
	return living, deleted
}

// planDeleted adds to a plan the deletion of virtual hosts that the old cluster has deleted, and the changes of their
// users. heirs are the records of the remaining virtual hosts, which list those users from then on.
func (s *Service) planDeleted(ctx context.Context, p *plan, settings []entry, deleted, heirs []*record) error {
	for _, r := range deleted {
		// Plan an import for this virtual host alone, without its exchanges and queues, to learn which of its users have changed or are
		// withdrawn (no longer in the old cluster).
		r.settingsOnly = true
		own, err := s.plan(ctx, settings, []*record{r}, false)
		if err != nil {
			return err
		}
		for _, user := range own.definitions {
			if !slices.Contains(p.definitions, user) {
				p.definitions = slices.Insert(p.definitions, 0, user)
			}
		}
		maps.Copy(p.users, own.users)
		for _, w := range own.withdrawn {
			if w.kind == admin.SectionUsers && !slices.ContainsFunc(p.withdrawn, func(o withdrawnDefinition) bool { return o.String() == w.String() }) {
				p.withdrawn = append(p.withdrawn, w)
			}
		}
		p.withdrawn = append(p.withdrawn, withdrawnDefinition{vhost: r.vhost, kind: admin.SectionVHosts})
		for _, heir := range heirs {
			heir.inheritUsers(r)
		}
	}
	return nil
}

// inheritUsers adds the users that were imported for another record to this record's list.
func (r *record) inheritUsers(from *record) {
	for key, digest := range from.Imported {
		if _, known := r.Imported[key]; !known && r.Imported != nil && withdrawalOf("", key).kind == admin.SectionUsers {
			r.Imported[key] = digest
		}
	}
}

// withdrawVHost takes the place of a switch for a virtual host that was deleted in the old cluster: it deletes the virtual host in Warren
// too.
func (s *Service) withdrawVHost(ctx context.Context, r record, settings []entry) (report admin.ImportReport, err error) {
	heirs, _ := s.recordsOfOldCluster(settings, r.URIs)
	p := plan{users: map[string]string{}}
	if err := s.planDeleted(ctx, &p, settings, []*record{&r}, heirs); err != nil {
		return report, err
	}
	if report, _, err = s.apply(ctx, p, false, check.Options{MapNodes: r.MapNodes, SkipRefused: r.Skip}, heirs); err != nil { // false: no dry run
		return report, err
	}
	if report.Refused > 0 && !r.Skip {
		return report, fmt.Errorf("the old cluster has definitions that Warren does not support: %s", report.Refusals())
	}
	if _, err := s.record(r.vhost); !errors.Is(err, errNotAdopted) { // the record is gone only if the virtual host was deleted
		return report, errors.New("it was deleted in the old cluster, and has messages in Warren: delete it, or switch with --force")
	}
	return report, nil
}
