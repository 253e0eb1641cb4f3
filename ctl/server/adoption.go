package server

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/adopt"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// adoptionAdmin answers the requests of "warren adopt" by connecting package adopt to this node. An adoption moves a virtual host from an
// old cluster to this one. Its state is a versioned record in the metadata, and one node, the mover, transfers the messages. The mover's
// account (adopt.Ledger) says how many messages of each queue were found, moved and left.
type adoptionAdmin struct {
	*adapter
	definitions definitionAdmin
}

func (a adoptionAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleChangingQuery(admin.StartAdoption, func(ctx context.Context, q admin.AdoptionStart) (admin.AdoptionReport, error) {
			report, err := a.adoptions().Start(ctx, q)
			if err != nil {
				err = admin.Errorf(admin.CodeRefused, "%v", err)
			}
			return report, err
		}),
		admin.HandleChangingQuery(admin.MoveAdoption, func(ctx context.Context, c admin.AdoptionChange) (admin.ImportReport, error) {
			report, err := a.adoptions().Move(ctx, c)
			return report, refusalInVhost(c.VHost, err)
		}),
		admin.HandleAction(admin.CheckAdoptionMove, func(ctx context.Context, c admin.AdoptionChange) error {
			return refusalInVhost(c.VHost, a.adoptions().CheckMove(ctx, c))
		}),
		admin.HandleAction(admin.FinishAdoption, func(ctx context.Context, c admin.AdoptionChange) error {
			return refusalInVhost(c.VHost, a.adoptions().Finish(ctx, c))
		}),
		admin.HandleList(admin.ListAdoptions, func(ctx context.Context, q admin.AdoptionQuery) ([]info.Adoption, error) {
			return a.adoptions().List(ctx, q)
		}),
		admin.HandleQuery(admin.AdoptionAccount, func(ctx context.Context, q admin.AdoptionQuery) (admin.NodeAdoption, error) {
			account, err := a.adoptions().Account(ctx, q.VHost)
			return account, refusalInVhost(q.VHost, err)
		}),
		admin.HandleQuery(admin.FindUnadopted, func(ctx context.Context, c admin.AdoptionChange) (admin.UnadoptedReport, error) {
			remainder, err := a.adoptions().Unadopted(ctx, c)
			if err != nil {
				err = admin.Errorf(admin.CodeRefused, "%v", err)
			}
			return remainder, err
		}),
		admin.HandleQuery(admin.AdoptionOfNode, a.adoptionOfNode),
		admin.HandleList(admin.ListLocalAdoptions, a.adoptionsSeen),
	}
}

// isCopiedBeforeSwitch says whether an adoption transfers a queue's messages to the other cluster before the clients are switched over.
func isCopiedBeforeSwitch(s *state.State, q *state.Queue) bool {
	p := s.Adoption(q.Vhost)
	if p == nil {
		return false
	}
	a, err := parameter.ParseAdoption(p.Value)
	return err == nil && slices.Contains(a.Withheld, q.Name)
}

func refusalInVhost(vhost string, err error) error {
	if err != nil {
		return admin.Errorf(admin.CodeRefused, "vhost '%s': %v", vhost, err)
	}
	return nil
}

// adoptions returns the service of package adopt, bound to this node.
func (a adoptionAdmin) adoptions() *adopt.Service {
	c := a.cfg.Config
	return &adopt.Service{
		Now: a.n.Now, Limits: adopt.Limits{ConsumerTimeout: c.ConsumerTimeout, Heartbeat: c.Heartbeat, FrameMax: c.FrameMax, ChannelMax: c.ChannelMax},
		Self: a.cfg.Node, Log: a.cfg.Log, Dialer: a.n.MoverDialer(), View: a.n.View, Propose: a.n.Propose, Import: a.definitions.apply,
		Node: func(name string) admin.Node {
			if name == a.cfg.Node {
				return a.self
			}
			return a.peer(name)
		},
	}
}

// adoptionOfNode reports whether this node has closed the client connections that a version of an adoption's record does not allow (Obeys).
// If this node is the mover, it also reports the progress of the move.
func (a adoptionAdmin) adoptionOfNode(_ context.Context, v admin.AdoptionVersion) (admin.NodeAdoption, error) {
	out := admin.NodeAdoption{Obeys: a.n.HasAppliedAdoption(v.VHost, v.Version)}
	if v.Connections {
		out.Connections = a.n.AdoptionConnections()
	}
	if jobs := a.n.Jobs(); jobs != nil {
		for _, s := range jobs.Statuses(state.ComponentAdoption) {
			if ledger, ok := s.Details.(*adopt.Ledger); ok && s.Key.VHost == v.VHost {
				out.Moved, out.Problem = s.Moved, s.Reason
				ledger.Answer(v, &out)
			}
		}
	}
	return out, nil
}

// adoptionsSeen describes all adoptions as this node sees them.
func (a adoptionAdmin) adoptionsSeen(ctx context.Context, _ admin.None) (out []admin.LocalAdoptionStatus, err error) {
	var all []*state.Parameter
	a.n.View(func(s *state.State) { all = s.AllParameters() })
	for _, p := range all {
		if p.Component != state.ComponentAdoption {
			continue
		}
		record, err := parameter.ParseAdoption(p.Value)
		if err != nil {
			return nil, err
		}
		mover, _ := a.adoptionOfNode(ctx, admin.AdoptionVersion{VHost: p.Vhost}) // it never fails
		out = append(out, admin.LocalAdoptionStatus{
			Adoption: adopt.Describe(p, record, mover), Refusing: a.n.CannotProxy(ctx, p.Vhost, record), Mover: p.Runner.Node == a.cfg.Node,
		})
	}
	return out, nil
}
