package adopt

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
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
	if r.Here {
		return nil
	}
	settings, err := j.old(*r).settings(ctx)
	if err != nil {
		return err
	}
	r.settingsOnly = true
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
		if slices.ContainsFunc(p.withdrawn, func(w withdrawal) bool { return w.String() == line.Subject }) {
			j.ledger.note(line.Subject + ": " + line.Reason)
		}
	}
	return nil
}

// shareUsers notes the users of a plan in the records of the other virtual hosts that have them, and returns all records to write. A record
// that kept an older digest would take a change back to it for no change.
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
		changed := false
		for key, digest := range p.users {
			if before, known := other.Imported[key]; known && before != digest {
				other.Imported[key], changed = digest, true
			}
		}
		if changed && i < 0 {
			records = append(records, other)
		}
	}
	return records
}
