package adopt

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// followsDuringMove reports whether the definition with this key is imported again while messages move. The mover copies the
// topology itself, and clears the old cluster's shovels and upstreams, which an import would take for deleted.
func followsDuringMove(key string) bool {
	return slices.Contains([]string{
		admin.SectionUsers, admin.SectionPermissions, admin.SectionTopicPermissions, admin.SectionPolicies,
		check.ComponentOperator, check.ComponentLimits,
	}, withdrawalOf("", key).kind)
}

// followSettings imports users, permissions, policies and limits before a cut. Copying can take hours, and a right that was taken
// away meanwhile must not come back. The caller writes the record.
func (j *job) followSettings(ctx context.Context, r *record) error {
	settings, err := j.old(*r).settings(ctx)
	if err != nil && r.Here { // the way back may be urgent, and does not depend on them
		j.ledger.note("the old cluster's users and permissions could not be read; run warren adopt start before you change them")
		return nil
	}
	if err != nil {
		return err
	}
	r.settingsOnly = true
	if r.Here {
		j.resumeFollowing(r, settings)
		return nil
	}
	p, err := j.plan(ctx, settings, []*record{r}, false)
	if err != nil {
		return err
	}
	report, _, err := j.apply(ctx, p, false, check.Options{MapNodes: r.MapNodes, Skip: r.Skip}, nil)
	if err != nil {
		return err
	}
	if report.Refused > 0 && !r.Skip {
		return fmt.Errorf("the old cluster has definitions that Warren does not support: %s", report.Refusals())
	}
	for _, line := range report.Lines {
		if line.Outcome == admin.ImportRefused {
			j.ledger.note(line.Subject + " is skipped: " + line.Reason)
		} else if slices.ContainsFunc(p.withdrawn, func(w withdrawal) bool { return w.String() == line.Subject }) {
			j.ledger.note(line.Subject + ": " + line.Reason)
		}
	}
	for _, note := range j.appendSurplus(nil, *r, settings) {
		j.ledger.note(note)
	}
	return nil
}

// outdated is the digest of a user whom the next import takes, however the old cluster has the user then.
const outdated = "outdated"

// resumeFollowing updates the record's list of imported definitions on the way back, to include what the old cluster has
// got since the switch. Later imports then also follow the removal of those rights. Users that have changed are marked as
// outdated.
func (s *Service) resumeFollowing(r *record, settings []entry) {
	if r.Imported == nil { // an earlier release has written it
		return
	}
	now := map[string]string{}
	s.choose(*r, settings, false, make([]bool, len(settings)), now)
	r.Imported = maps.Clone(r.Imported)
	for key, digest := range now {
		if digest != r.Imported[key] {
			digest = outdated
		}
		r.Imported[key] = digest
	}
}

// shareUsers notes what a plan does to users in the records of the other virtual hosts that have those users, and returns
// all records to write. Users belong to no virtual host. With outdated records, a later import would miss a change back to
// an older digest, take a new user for one who was never imported, and take a deletion by this plan for an operator's.
func (s *Service) shareUsers(p plan, records []*record) []*record {
	var vhosts []*state.Vhost
	s.View(func(st *state.State) { vhosts = st.Vhosts() })
	records = slices.Clone(records)
	for _, v := range vhosts {
		r, err := s.record(v.Name)
		if _, planned := p.imported[v.Name]; planned || err != nil {
			continue
		}
		other := &r
		i := slices.IndexFunc(records, func(r *record) bool { return r.vhost == v.Name })
		if i >= 0 {
			other = records[i]
		}
		if s.noteUsers(p, other) && i < 0 {
			records = append(records, other)
		}
	}
	return records
}

// noteUsers does the work of shareUsers for one record, and reports whether it has changed the record.
func (s *Service) noteUsers(p plan, r *record) (changed bool) {
	if r.Imported == nil { // an earlier release has written it
		return false
	}
	for key, before := range r.Imported {
		if digest, imported := p.users[key]; imported && before != digest {
			r.Imported[key], changed = digest, true
		}
	}
	for _, key := range p.permitted[r.vhost] {
		if digest, imported := p.users[key]; imported && r.Imported[key] != digest {
			r.Imported[key], changed = digest, true
		}
	}
	for _, w := range p.withdrawn {
		key, stays := keyOf(w.kind, w.name), true
		if _, known := r.Imported[key]; known && w.kind == admin.SectionUsers {
			s.View(func(st *state.State) { _, stays = st.User(w.name) })
		}
		if !stays {
			delete(r.Imported, key)
			changed = true
		}
	}
	return changed
}

// routesPause is the least time between two comparisons of followRoutes. They take a third of the time at most.
const routesPause = 250 * time.Millisecond

// followRoutes aligns the destination again and again until ctx ends, if a queue that is copied ahead has a dead letter exchange. Its messages
// can die at the destination, and need the bindings that clients have made at home since the copying began.
func (j *job) followRoutes(ctx context.Context, r record) error {
	if !slices.ContainsFunc(r.Withheld, func(name string) bool { return j.ledger.tally(name).has(deadLetterKey) }) {
		<-ctx.Done()
	}
	from, to := j.sides(r)
	for wait := routesPause; retry.Sleep(ctx, wait); {
		began := time.Now()
		if _, err := align(ctx, from, to); err != nil && ctx.Err() == nil {
			j.ledger.note("the destination could not follow the bindings for a while, so dead letters may have missed new ones")
			j.Log.Debug("could not align the destination", "vhost", j.vhost, "error", err)
		}
		wait = max(routesPause, 2*time.Since(began))
	}
	return nil
}
