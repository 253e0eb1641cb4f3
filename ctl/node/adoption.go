package node

import (
	"context"

	"warren/ctl/admin"
	"warren/ctl/adopt"
	"warren/dataplane/info"
	"warren/metadata/state"
)

func (a *adapter) adoptionHandlers() []admin.Handler {
	return []admin.Handler{
		admin.StartAdoption.Changing(func(ctx context.Context, q admin.AdoptionStart) (admin.AdoptionReport, error) {
			report, err := a.adoptions().Start(ctx, q)
			if err != nil {
				err = admin.Errorf(admin.CodeRefused, "%v", err)
			}
			return report, err
		}),
		admin.MoveAdoption.Changing(func(ctx context.Context, c admin.AdoptionChange) (admin.ImportReport, error) {
			report, err := a.adoptions().Move(ctx, c)
			return report, refusedIn(c.VHost, err)
		}),
		admin.FinishAdoption.By(func(ctx context.Context, c admin.AdoptionChange) error {
			return refusedIn(c.VHost, a.adoptions().Finish(ctx, c))
		}),
		admin.ListAdoptions.From(func(ctx context.Context, q admin.AdoptionQuery) ([]info.Adoption, error) {
			return a.adoptions().List(ctx, q)
		}),
		admin.AdoptionOfNode.By(a.adoptionOfNode),
	}
}

func refusedIn(vhost string, err error) error {
	if err != nil {
		return admin.Errorf(admin.CodeRefused, "vhost '%s': %v", vhost, err)
	}
	return nil
}

func (a *adapter) adoptions() *adopt.Service {
	return &adopt.Service{
		Self: a.cfg.Node, Log: a.cfg.Log, Dialer: a.n.Dialer(), View: a.n.View, Propose: a.n.Propose, Import: a.apply,
		Node: func(name string) admin.Node {
			if name == a.cfg.Node {
				return a.node()
			}
			return a.peer(name)
		},
	}
}

func (a *adapter) adoptionOfNode(_ context.Context, v admin.AdoptionVersion) (admin.NodeAdoption, error) {
	out := admin.NodeAdoption{Obeys: a.n.Obeys(v.VHost, v.Version)}
	if jobs := a.n.Jobs(); jobs != nil {
		for _, s := range jobs.Statuses(state.ComponentAdoption) {
			if s.Key.VHost == v.VHost {
				out.Moved, out.Problem = s.Moved, s.Reason
			}
		}
	}
	return out, nil
}
