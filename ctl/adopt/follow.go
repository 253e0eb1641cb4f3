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

// This file keeps definitions up to date while an adoption moves messages between the old cluster and Warren. Settings are definitions such
// as users, permissions, policies and limits. A virtual host's adoption record lists the imported definitions with their digests
// (Imported), so that a later import notices changes. A definition is withdrawn, and deleted in Warren, once the old cluster no longer has
// it.

// followsDuringMove reports whether the definition with this key is imported again while messages move. The topology is not, because the
// mover copies it itself. Nor are shovels and upstreams, because the mover clears them in the old cluster, and an import would then delete
// them in Warren.
func followsDuringMove(key string) bool {
	return slices.Contains([]string{
		admin.SectionUsers, admin.SectionPermissions, admin.SectionTopicPermissions, admin.SectionPolicies,
		check.ComponentOperator, check.ComponentLimits,
	}, withdrawalOf("", key).kind)
}

// reimportSettings imports users, permissions, policies and limits again just before a cutover. Copying can take hours, and a permission that
// was revoked meanwhile must not come back. The caller writes the record.
func (j *job) reimportSettings(ctx context.Context, r *record) error {
	settings, err := j.old(*r).settings(ctx)
	if err != nil && r.Here { // the move back to the old cluster may be urgent, and does not need the settings
		j.ledger.note("the old cluster's users and permissions could not be read; run warren adopt start before you change them")
		return nil
	}
	if err != nil {
		return err
	}
	r.settingsOnly = true
	if r.Here { // Warren is the home, so this is the move back
		j.resumeFollowing(r, settings)
		return nil
	}
	p, err := j.plan(ctx, settings, []*record{r}, false) // not shared: only the users of this virtual host
	if err != nil {
		return err
	}
	report, _, err := j.apply(ctx, p, false, check.Options{MapNodes: r.MapNodes, SkipRefused: r.Skip}, nil) // no dry run, and no record is written
	if err != nil {
		return err
	}
	if report.Refused > 0 && !r.Skip {
		return fmt.Errorf("the old cluster has definitions that Warren does not support: %s", report.Refusals())
	}
	for _, line := range report.Lines {
		if line.Outcome == admin.ImportRefused {
			j.ledger.note(line.Subject + " is skipped: " + line.Reason)
		} else if slices.ContainsFunc(p.withdrawn, func(w withdrawnDefinition) bool { return w.String() == line.Subject }) {
			j.ledger.note(line.Subject + ": " + line.Reason)
		}
	}
	for _, note := range j.appendWarrenOnlyNotes(nil, *r, settings) {
		j.ledger.note(note)
	}
	return nil
}

// outdated replaces the digest of an imported definition. It matches no real digest, so the next import copies the user again.
const outdated = "outdated"

// resumeFollowing runs on the move back to the old cluster. It adds the definitions that the old cluster has gained since the switch to the
// record's list of imported ones, so that later imports also notice their removal. Changed users are marked as outdated.
func (s *Service) resumeFollowing(r *record, settings []entry) {
	if r.Imported == nil { // the record was written by an earlier release
		return
	}
	now := map[string]string{}
	s.choose(*r, settings, false, make([]bool, len(settings)), now) // only fills now with the current digests
	r.Imported = maps.Clone(r.Imported)
	for key, digest := range now {
		if digest != r.Imported[key] {
			digest = outdated
		}
		r.Imported[key] = digest
	}
}

// shareUsers records a plan's changes to users in the adoption records of the other virtual hosts that have those users, and returns all
// records to write. Users are shared by all virtual hosts. With a stale record, a later import would miss a change back to an older digest,
// treat a new user as never imported, and mistake a deletion by this plan for an operator's.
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
	if r.Imported == nil { // the record was written by an earlier release
		return false
	}
	for key, before := range r.Imported {
		if digest, imported := p.users[key]; imported && before != digest {
			r.Imported[key], changed = digest, true
		}
	}
	// permitted has the users with permissions in this virtual host of the old cluster. The record may not list them yet.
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

// routesPause is the shortest pause between two alignments by keepAligning, which spends at most a third of its time aligning.
const routesPause = 250 * time.Millisecond

// keepAligning keeps copying the topology to the destination until ctx ends, if a queue that is copied before the cutover has a dead letter
// exchange. Its messages can be dead-lettered at the destination, and then need the bindings that clients have made at the source since the
// copying began.
func (j *job) keepAligning(ctx context.Context, r record) error {
	if !slices.ContainsFunc(r.Withheld, func(name string) bool { return j.ledger.tally(name).has(deadLetterKey) }) {
		<-ctx.Done()
	}
	from, to := j.sides(r)
	for wait := routesPause; retry.Sleep(ctx, wait); {
		began := time.Now()
		if _, err := alignTopology(ctx, from, to); err != nil && ctx.Err() == nil {
			j.ledger.note("the destination could not follow the bindings for a while, so dead letters may have missed new ones")
			j.Log.Debug("could not align the destination", "vhost", j.vhost, "error", err)
		}
		wait = max(routesPause, 2*time.Since(began))
	}
	return nil
}
