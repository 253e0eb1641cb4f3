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

// A virtual host that the old cluster has deleted takes its record along, and with that the knowledge of which users were imported for it.
// So those users are brought up to date first, and the records of the other virtual hosts follow them from then on.

// standingBeside are the records of the virtual hosts whose home is the old cluster at one of these addresses.
func (s *Service) standingBeside(settings []entry, uris []string) (living, deleted []*record) {
	var vhosts []*state.Vhost
	s.View(func(st *state.State) { vhosts = st.Vhosts() })
	for _, v := range vhosts {
		r, err := s.record(v.Name)
		sameCluster := slices.ContainsFunc(r.URIs, func(ours string) bool {
			return slices.ContainsFunc(uris, func(given string) bool { return parameter.Redact(given) == parameter.Redact(ours) })
		})
		switch {
		case err != nil || !sameCluster || r.Here:
		case hasVHost(settings, v.Name):
			living = append(living, &r)
		case r.Phase == parameter.Settled:
			deleted = append(deleted, &r)
		}
	}
	return living, deleted
}

// planDeleted adds deleted virtual hosts and their users to a plan, and lists the users that remain in the records of the heirs.
func (s *Service) planDeleted(ctx context.Context, p *plan, settings []entry, deleted, heirs []*record) error {
	for _, r := range deleted {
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
			if w.kind == admin.SectionUsers && !slices.ContainsFunc(p.withdrawn, func(o withdrawal) bool { return o.String() == w.String() }) {
				p.withdrawn = append(p.withdrawn, w)
			}
		}
		p.withdrawn = append(p.withdrawn, withdrawal{vhost: r.vhost, kind: admin.SectionVHosts})
		for _, heir := range heirs {
			heir.inheritUsers(r)
		}
	}
	return nil
}

func (r *record) inheritUsers(from *record) {
	for key, digest := range from.Imported {
		if _, known := r.Imported[key]; !known && r.Imported != nil && withdrawalOf("", key).kind == admin.SectionUsers {
			r.Imported[key] = digest
		}
	}
}

// withdrawVHost is the switch of a virtual host that the old cluster has deleted.
func (s *Service) withdrawVHost(ctx context.Context, r record, settings []entry) (report admin.ImportReport, err error) {
	heirs, _ := s.standingBeside(settings, r.URIs)
	p := plan{users: map[string]string{}}
	if err := s.planDeleted(ctx, &p, settings, []*record{&r}, heirs); err != nil {
		return report, err
	}
	if report, _, err = s.apply(ctx, p, false, check.Options{MapNodes: r.MapNodes, Skip: r.Skip}, heirs); err != nil {
		return report, err
	}
	if report.Refused > 0 && !r.Skip {
		return report, fmt.Errorf("the old cluster has definitions that Warren does not support: %s", report.Refusals())
	}
	if _, err := s.record(r.vhost); !errors.Is(err, errNotAdopted) {
		return report, errors.New("it was deleted in the old cluster, and has messages in Warren: delete it, or switch with --force")
	}
	return report, nil
}
