package adopt

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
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
