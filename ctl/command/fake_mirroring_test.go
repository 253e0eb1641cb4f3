package command

import (
	"context"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/policy"
)

// checkedPolicy is what a node does before it sets a policy.
func checkedPolicy(f *fakeNode, p info.Policy, operator bool) (info.Policy, error) {
	d, err := policy.Parse(string(p.Definition), operator)
	if err == nil {
		err = policy.Check(p.Pattern, policy.ApplyTo(p.ApplyTo))
	}
	if v, ok := err.(*policy.ValidationError); ok {
		return p, admin.Errorf(admin.CodeValidation, "%s", v.Text)
	} else if err != nil {
		return p, err
	}
	if _, err := f.listPolicies(context.Background(), admin.ObjectName{VHost: p.VHost}); err != nil {
		return p, err
	}
	p.Definition = info.JSON(d.JSON())
	return p, nil
}

func (f *fakeNode) setOperatorPolicy(_ context.Context, p info.Policy) error {
	p, err := checkedPolicy(f, p, true)
	if err == nil {
		f.operators = append(f.operators, p)
	}
	return err
}

func (f *fakeNode) clearOperatorPolicy(_ context.Context, t admin.ObjectName) error {
	for i, p := range f.operators {
		if p.VHost == t.VHost && p.Name == t.Name {
			f.operators = append(f.operators[:i], f.operators[i+1:]...)
			return nil
		}
	}
	return admin.Errorf(admin.CodeNotFound, "operator policy %s", t.Name)
}

func (f *fakeNode) listOperatorPolicies(ctx context.Context, t admin.ObjectName) (all []info.Policy, err error) {
	_, err = f.listPolicies(ctx, t)
	for _, p := range f.operators {
		if p.VHost == t.VHost {
			all = append(all, p)
		}
	}
	return all, err
}

func (f *fakeNode) syncQueue(_ context.Context, t admin.ObjectName) error {
	q, err := f.find(t.VHost, t.Name)
	if err == nil && !q.Mirrored {
		err = admin.Errorf(admin.CodeNotMirrored, "%s", t.Name)
	}
	return err
}

func (f *fakeNode) cancelSyncQueue(_ context.Context, t admin.ObjectName) error {
	q, err := f.find(t.VHost, t.Name)
	if err == nil && q.State != "syncing" {
		err = admin.Errorf(admin.CodeNotSyncing, "%s", t.Name)
	}
	return err
}

func (f *fakeNode) transferQueue(_ context.Context, t admin.QueueOnNode) error {
	if _, err := f.find(t.VHost, t.Name); err != nil {
		return err
	}
	f.transferred = t
	return f.byHand
}

func (f *fakeNode) planPromotion(_ context.Context, t admin.QueueOnNode) (admin.PromotionPlan, error) {
	if _, err := f.find(t.VHost, t.Name); err != nil {
		return admin.PromotionPlan{}, err
	}
	return f.plan, f.byHand
}

func (f *fakeNode) promoteQueue(_ context.Context, p admin.PromotionPlan) error {
	f.promoted = p
	return nil
}

func (f *fakeNode) rebalance(_ context.Context, r admin.RebalanceRequest) ([]admin.NodeMasters, error) {
	if r.QueuePattern != "" || r.VHostPattern != "" || r.Type == "quorum" {
		return nil, nil
	}
	return f.masters, nil
}

func (f *fakeNode) listSalvage(context.Context, admin.None) ([]admin.QuarantineSet, error) {
	return f.aside, nil
}

func (f *fakeNode) publishSalvage(_ context.Context, s admin.SalvageRequest) (admin.SalvageResult, error) {
	for _, set := range f.aside {
		if set.Name == s.Set {
			f.salvage = s
			return admin.SalvageResult{Published: set.Messages - set.Published, Before: set.Published, Kept: s.Keep, Target: "queue 'orders' in vhost '/'",
				Damage: f.damage}, f.byHand
		}
	}
	return admin.SalvageResult{}, admin.Errorf(admin.CodeNotFound, "nothing is quarantined as '%s' on this node", s.Set)
}
