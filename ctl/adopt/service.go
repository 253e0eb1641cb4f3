package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Service adopts virtual hosts on one node. No field may be left out. Its methods may be called from any goroutine.
type Service struct {
	Self    string
	Log     *slog.Logger
	Dialer  bridge.Dialer
	View    func(func(*state.State))
	Propose func(context.Context, state.Command) (state.Result, error)
	// Node is a node of this cluster, also this one.
	Node func(name string) admin.Node
	// Import checks definitions and, unless something is refused, has them executed with more commands as one change.
	Import func(ctx context.Context, all []admin.Definition, dryRun bool, o check.Options, more ...state.Command) (check.Result, error)

	last answered
}

// record is one version of a virtual host's adoption.
type record struct {
	parameter.Adoption
	vhost         string
	version, term uint64
}

var errNotAdopted = errors.New("it is not being adopted: see warren adopt status")

func (s *Service) parameter(vhost string) (p *state.Parameter) {
	s.View(func(st *state.State) { p = st.Adoption(vhost) })
	return p
}

func (s *Service) record(vhost string) (record, error) {
	p := s.parameter(vhost)
	if p == nil {
		return record{vhost: vhost}, errNotAdopted
	}
	a, err := parameter.ParseAdoption(p.Value)
	return record{a, vhost, p.Version, p.Term}, err
}

// update writes the record, unless somebody has changed it since it was read.
func (r record) update() state.Command {
	return &state.ReplaceParameter{
		Set:     state.SetParameter{Vhost: r.vhost, Component: state.ComponentAdoption, Name: state.AdoptionName, Value: r.JSON()},
		Version: r.version, Term: r.term,
	}
}

func (r record) home() string {
	if r.Here {
		return info.HomeWarren
	}
	return info.HomeOld
}

func (s *Service) dialer() bridge.Dialer {
	d := s.Dialer
	d.Properties = map[string]any{amqp.ViaProperty: amqp.ViaMover}
	return d
}

func (s *Service) old(r record) old   { return old{r.vhost, r.Adoption, s.dialer(), &s.last} }
func (s *Service) here(r record) here { return here{s, r.vhost, r.Skip} }

func (s *Service) sides(r record) (home, other side) {
	if r.Here {
		return s.here(r), s.old(r)
	}
	return s.old(r), s.here(r)
}

// statusLimit is how long a status waits for other nodes, and for the old cluster.
const statusLimit = 10 * time.Second

// List answers admin.ListAdoptions. What cannot be found out is a Problem of its row.
func (s *Service) List(ctx context.Context, q admin.AdoptionQuery) ([]info.Adoption, error) {
	var all []*state.Parameter
	s.View(func(st *state.State) { all = st.AllParameters() })
	all = except(all, func(p *state.Parameter) bool {
		return p.Component != state.ComponentAdoption || q.VHost != "" && p.Vhost != q.VHost
	})
	ctx, cancel := context.WithTimeout(ctx, statusLimit)
	defer cancel()
	out := make([]info.Adoption, len(all))
	var g errgroup.Group
	g.SetLimit(lanes)
	for i, p := range all {
		g.Go(func() (err error) { out[i], err = s.status(ctx, p, q.Census); return err })
	}
	return out, g.Wait()
}

func (s *Service) status(ctx context.Context, p *state.Parameter, census bool) (info.Adoption, error) {
	a, err := parameter.ParseAdoption(p.Value)
	if err != nil {
		return info.Adoption{}, err
	}
	r := record{Adoption: a, vhost: p.Vhost}
	runner, err := admin.AdoptionOfNode.Ask(ctx, s.Node(p.Runner.Node), admin.AdoptionVersion{VHost: p.Vhost})
	out := info.Adoption{
		VHost: p.Vhost, Home: r.home(), Phase: string(r.Phase), Node: p.Runner.Node, Withheld: len(r.Withheld), Moved: runner.Moved, Problem: runner.Problem,
	}
	if census {
		ours, errHere := takeStock(ctx, s.here(r))
		theirs, errOld := takeStock(ctx, s.old(r))
		out.Warren, out.Old, err = ours.Census, theirs.Census, cmp.Or(err, errHere, errOld)
	}
	if err != nil && out.Problem == "" {
		out.Problem = err.Error()
	}
	return out, nil
}

// Move answers admin.MoveAdoption. Before a move to Warren it imports the definitions again.
func (s *Service) Move(ctx context.Context, c admin.AdoptionChange) (report admin.ImportReport, err error) {
	r, err := s.record(c.VHost)
	switch there := r.Here != c.Back; {
	case err != nil:
		return report, err
	case c.Force, there && r.Phase == parameter.Preparing:
		r.Adoption = r.SettledAt(!c.Back)
	case there && r.Split():
		return report, errors.New("it is moving the other way, and its oldest messages have left. Wait for the move to finish, " +
			"or reverse it now with --force, which loses the order of messages")
	case there, r.Phase != parameter.Settled:
		return report, nil
	default:
		if err := s.noClients(ctx, r, c.IgnoreClients); err != nil {
			return report, err
		}
		if r.Phase = parameter.Preparing; !c.Back {
			return s.refresh(ctx, r)
		}
	}
	_, err = s.Propose(ctx, r.update())
	return report, err
}

// noClients refuses while clients use the old cluster directly; with ignore, only while they consume from a queue that moves.
func (s *Service) noClients(ctx context.Context, r record, ignore bool) error {
	theirs, err := takeStock(ctx, s.old(r))
	if err == nil && ignore {
		return s.old(r).noConsumers(ctx, theirs)
	}
	if err == nil && theirs.Clients > 0 {
		return fmt.Errorf("clients left on the old cluster: %d (%s). Point them to Warren, or leave them behind with --ignore-clients",
			theirs.Clients, strings.Join(theirs.Named, ", "))
	}
	return err
}

// Finish answers admin.FinishAdoption.
func (s *Service) Finish(ctx context.Context, c admin.AdoptionChange) error {
	r, err := s.record(c.VHost)
	if err == nil && !c.Force {
		if err = s.nothingLeft(ctx, r, c.IgnoreClients); err != nil {
			err = fmt.Errorf("%w (--force finishes anyway)", err)
		}
	}
	if err == nil {
		_, err = s.Propose(ctx, &state.ClearParameter{
			Vhost: r.vhost, Component: state.ComponentAdoption, Name: state.AdoptionName, Version: r.version, Term: r.term,
		})
	}
	return err
}

// nothingLeft makes sure that neither clients nor messages depend on the cluster that is not the home.
func (s *Service) nothingLeft(ctx context.Context, r record, ignoreClients bool) error {
	if r.Phase != parameter.Settled {
		return errors.New("it is moving: wait for the move to finish")
	}
	if r.Here {
		if err := s.noClients(ctx, r, ignoreClients); err != nil {
			return err
		}
	} else if theirs, err := takeStock(ctx, s.old(r)); err != nil || theirs.Passed > 0 {
		return cmp.Or(err, fmt.Errorf("clients that Warren passes through to the old cluster: %d. Switch, or point them back", theirs.Passed))
	}
	_, other := s.sides(r)
	all, err := other.queues(ctx, true)
	if err != nil {
		return err
	}
	if left := names(all, queue.holdsByQuorum); len(left) > 0 {
		return fmt.Errorf("messages are left in the cluster being retired, in the quorum queues %s", some(left))
	}
	conn, err := other.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return eachQueue(ctx, conn, names(all, func(q queue) bool { return !q.Exclusive && q.Type != "stream" }), func(q amqp091.Queue) error {
		if q.Messages > 0 || q.Consumers > 0 {
			return fmt.Errorf("%d messages and %d consumers are left in the cluster being retired", q.Messages, q.Consumers)
		}
		return nil
	})
}
