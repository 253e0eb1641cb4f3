package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file answers the requests for the status of an adoption, and for a move: the switch of a virtual host's clients and messages to
// Warren ("here"), or back to the old cluster. The cluster that serves the clients is the home. A request for a move changes the adoption's
// record in the metadata, and the mover, which runs on one node, does the work.

// Service carries out an operator's requests to adopt virtual hosts from an old cluster (RabbitMQ), on one node. All exported fields must
// be set. Its methods may be called from any goroutine.
type Service struct {
	Self    string
	Log     *slog.Logger
	Dialer  bridge.Dialer
	View    func(func(*state.State))
	Propose func(context.Context, state.Command) (state.Result, error)
	Limits  Limits
	// Now is the cluster's real time.
	Now func() time.Time
	// Node returns a node of this cluster by name, which may be this node.
	Node func(name string) admin.Node
	// Import checks definitions and, unless one is refused, applies them together with the commands in more as one change.
	Import func(ctx context.Context, all []admin.Definition, dryRun bool, o check.Options, more ...state.Command) (check.Result, error)

	last         lastWorking
	optionsCache optionsCache
}

// record is one version of the runtime parameter that holds the state of a virtual host's adoption.
type record struct {
	parameter.Adoption
	vhost         string
	version, term uint64 // of the parameter as it was read; see update
	// settingsOnly is true while a move is under way. An import then takes only the definitions that followsDuringMove selects.
	settingsOnly bool
}

var errNotAdopted = errors.New("it is not being adopted: see warren adopt status")

func (s *Service) parameter(vhost string) (p *state.Parameter) {
	s.View(func(st *state.State) { p = st.Adoption(vhost) })
	return p
}

// record reads the adoption of a virtual host from the metadata. Error: errNotAdopted.
func (s *Service) record(vhost string) (record, error) {
	p := s.parameter(vhost)
	if p == nil {
		return record{vhost: vhost}, errNotAdopted
	}
	a, err := parameter.ParseAdoption(p.Value)
	return record{Adoption: a, vhost: vhost, version: p.Version, term: p.Term}, err
}

// update returns the command that writes the record. It fails with state.ErrStale if somebody has changed the record since
// it was read.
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

// dialer makes connections that both clusters recognise as a mover's.
func (s *Service) dialer() bridge.Dialer {
	d := s.Dialer
	d.Properties = map[string]any{door.ViaProperty: door.ViaMover}
	d.CallTimeout = callTimeout
	return d
}

func (s *Service) old(r record) rabbitSide {
	return rabbitSide{
		vhost: r.vhost, record: r.Adoption, dialer: s.dialer(), last: &s.last, optionsCache: &s.optionsCache, outgoing: s.outgoing,
		clearsLinks: !r.Here,
	}
}

func (s *Service) here(r record) warrenSide { return warrenSide{s, r.vhost, r.Skip} }

// sides returns the side that serves the clients according to the record, and the other one.
func (s *Service) sides(r record) (home, other side) {
	if r.Here {
		return s.here(r), s.old(r)
	}
	return s.old(r), s.here(r)
}

// statusTimeout is how long a status request waits for other nodes and for the old cluster.
const statusTimeout = 10 * time.Second

// List answers admin.ListAdoptions. If the status of an adoption cannot be determined, its row has a Problem.
func (s *Service) List(ctx context.Context, q admin.AdoptionQuery) ([]info.Adoption, error) {
	var all []*state.Parameter
	s.View(func(st *state.State) { all = st.AllParameters() })
	all = except(all, func(p *state.Parameter) bool {
		return p.Component != state.ComponentAdoption || q.VHost != "" && p.Vhost != q.VHost
	})
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	out := make([]info.Adoption, len(all))
	var g errgroup.Group
	g.SetLimit(parallelQueues)
	for i, p := range all {
		g.Go(func() (err error) { out[i], err = s.status(ctx, p, q.Census); return err })
	}
	return out, g.Wait()
}

// Describe builds the status of an adoption from its record and the answer of its mover, without counting clients and messages.
func Describe(p *state.Parameter, a parameter.Adoption, mover admin.NodeAdoption) info.Adoption {
	return info.Adoption{
		VHost: p.Vhost, Home: record{Adoption: a}.home(), Phase: string(a.Phase), Node: p.Runner.Node, Withheld: len(a.Withheld),
		Moved: mover.Moved, Left: mover.Left, Problem: mover.Problem,
	}
}

// status describes one adoption, with the progress that its mover reports. With census it also counts the clients and
// messages of both clusters.
func (s *Service) status(ctx context.Context, p *state.Parameter, census bool) (info.Adoption, error) {
	a, err := parameter.ParseAdoption(p.Value)
	if err != nil {
		return info.Adoption{}, err
	}
	r := record{Adoption: a, vhost: p.Vhost}
	runner, err := admin.AdoptionOfNode.Ask(ctx, s.Node(p.Runner.Node), admin.AdoptionVersion{VHost: p.Vhost})
	out := Describe(p, a, runner)
	out.Uses = s.vhostsUsedByLinks(p.Vhost)
	if census {
		ours, errHere := takeSnapshot(ctx, s.here(r))
		theirs, errOld := takeSnapshot(ctx, s.old(r))
		out.Warren, out.Old, err = ours.VHostCounts, theirs.VHostCounts, cmp.Or(err, errHere, errOld)
		if uncounted := slices.Concat(theirs.uncounted(), ours.uncounted()); err == nil && len(uncounted) > 0 {
			err = fmt.Errorf("%s: %s", uncountedQueues, listNames(uncounted))
		}
	}
	if err != nil && out.Problem == "" {
		out.Problem = err.Error()
	}
	return out, nil
}

// Account answers admin.AdoptionAccount.
func (s *Service) Account(ctx context.Context, vhost string) (admin.NodeAdoption, error) {
	return s.askMover(ctx, admin.AdoptionVersion{VHost: vhost, Account: true})
}

// askMover sends a request to the node that moves a virtual host. A node that does not answer is a Problem in the answer,
// and no error.
func (s *Service) askMover(ctx context.Context, v admin.AdoptionVersion) (admin.NodeAdoption, error) {
	p := s.parameter(v.VHost)
	if p == nil {
		return admin.NodeAdoption{}, errNotAdopted
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	v.Version = p.Version
	answer, err := admin.AdoptionOfNode.Ask(ctx, s.Node(p.Runner.Node), v)
	if err != nil { // another node is about to take over
		answer = admin.NodeAdoption{Problem: fmt.Sprintf("node %s does not answer: %v", p.Runner.Node, err)}
	}
	return answer, nil
}

// changeAttempts is how often an operator's request begins again because the mover, or the move of another virtual host
// with the same users, has changed the record meanwhile.
const changeAttempts = 10

// repeatIfStale calls change again while it fails with state.ErrStale, up to changeAttempts times.
func repeatIfStale(change func() error) error {
	for attempt := 1; ; attempt++ {
		if err := change(); !errors.Is(err, state.ErrStale) || attempt == changeAttempts {
			return err
		}
	}
}

// Move answers admin.MoveAdoption. Before a move to Warren it imports the definitions again.
func (s *Service) Move(ctx context.Context, c admin.AdoptionChange) (report admin.ImportReport, err error) {
	err = repeatIfStale(func() (err error) { report, err = s.move(ctx, c); return err })
	return report, err
}

// move handles a request to switch to Warren or to go back. Depending on the record, it begins a move, forces the change of the serving
// cluster, or cancels a move in the other direction. If the requested cluster serves already, it has the mover retry its stuck queues.
func (s *Service) move(ctx context.Context, c admin.AdoptionChange) (report admin.ImportReport, err error) {
	for _, name := range c.Accept {
		if !slices.Contains(risks, name) {
			return report, fmt.Errorf("--accept takes %s, and not %q", strings.Join(risks, ", "), name)
		}
	}
	if err := s.checkNotSealed(); err != nil {
		return report, err
	}
	r, err := s.record(c.VHost)
	r.Handover = true // the shovels and federation upstreams have yet to follow to the home
	// there is true if the requested cluster is the home already.
	switch there := r.Here != c.Back; {
	case err != nil:
		return report, err
	case there && r.Phase == parameter.Settled:
		_, err = s.askMover(ctx, admin.AdoptionVersion{VHost: c.VHost, Retry: true, RiskDeliveries: slices.Contains(c.Accept, "delivery-limit")})
		return report, err
	case c.Force && !there: // the requested cluster becomes the home at once
		if !c.Back {
			if err := s.resetShovelPositions(ctx, r); err != nil {
				return report, err
			}
		}
		report, r.Adoption = s.alignIfPossible(ctx, r), r.SettledAt(!c.Back)
	case c.Force, there && r.Phase == parameter.Preparing: // calls off a move away from the requested cluster at once
		r.Adoption = r.SettledAt(!c.Back)
	case r.Phase == parameter.Settled:
		return s.begin(ctx, r, c)
	// A move is under way. Return says that the move is to be completed and then reversed, which is wanted if it leads away from the
	// requested cluster.
	case r.Return == there:
		return report, nil
	default:
		r.Return = there
	}
	_, err = s.Propose(ctx, r.update())
	return report, err
}

// alignIfPossible copies the topology before a forced move, which has no phase that does so. Otherwise new queues would get neither their
// backlog nor later publishes. The old cluster may well be down, so a failure is only reported.
func (s *Service) alignIfPossible(ctx context.Context, r record) (report admin.ImportReport) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	home, other := s.sides(r)
	t, err := alignTopology(ctx, home, other)
	if err != nil {
		report.Ignored, report.Lines = 1, []admin.ImportLine{{
			Outcome: admin.ImportIgnored, Subject: fmt.Sprintf("new exchanges, queues and bindings in vhost '%s'", r.vhost),
			Reason: "they cannot be copied: " + err.Error(), Remedy: "declare those that are missing or differ; then their messages follow",
		}}
	}
	for _, note := range t.notes {
		report.Changed++
		report.Lines = append(report.Lines, admin.ImportLine{
			Outcome: admin.ImportChanged, Subject: fmt.Sprintf("bindings in vhost '%s'", r.vhost), Reason: note,
		})
	}
	return report
}

// begin starts a move, unless clients still use the old cluster or the operator has not accepted all risks.
func (s *Service) begin(ctx context.Context, r record, c admin.AdoptionChange) (report admin.ImportReport, err error) {
	var settings []entry
	if c.Back {
		if err := s.checkNoRestore(); err != nil {
			return report, err
		}
	} else {
		if settings, err = s.old(r).settings(ctx); err != nil {
			return report, err
		}
		if !hasVHost(settings, r.vhost) {
			return s.withdrawVHost(ctx, r, settings)
		}
	}
	e, err := s.obstacles(ctx, r, c, settings, true) // true: the move begins at once
	if err != nil {
		return report, err
	}
	r.Phase = parameter.Preparing
	if !c.Back {
		report, err = s.reimport(ctx, r, settings)
		s.sayConsumerTimeout(&report, e)
		return report, err
	}
	// Before a move back, Warren's present exchanges, queues, shovels and upstreams are added to the definitions that count as imported.
	// The move gives them to the old cluster, and a later import must notice if they are deleted there.
	known := e.topology.withExchangeTypes(e.types).keys()
	for _, l := range e.links {
		known[keyOf(l.Component, l.Name)] = ""
	}
	maps.Copy(known, r.Imported)
	r.Imported = known
	_, err = s.Propose(ctx, r.update())
	return report, err
}

// statisticsLag is how old RabbitMQ's statistics may be.
const statisticsLag = 6 * time.Second

// checkNoClients returns an error if clients use the old cluster directly. With ignore, only clients that consume from a moving queue count.
func (o rabbitSide) checkNoClients(ctx context.Context, ignore bool) (snapshot, error) {
	theirs, err := takeSnapshot(ctx, o)
	if err == nil && ignore {
		return theirs, o.checkNoConsumers(ctx, theirs)
	}
	// via is empty for a connection that is not recognised as Warren's own. Behind address translation, a connection that Warren has just
	// opened is recognised only when the statistics have its properties. So the snapshot is repeated after statisticsLag if all
	// unrecognised connections lack properties.
	unnamed := func(c client) bool { return c.via == "" && len(c.Properties) == 0 }
	named := func(c client) bool { return c.via == "" && !unnamed(c) }
	if err == nil && slices.ContainsFunc(theirs.clients, unnamed) && !slices.ContainsFunc(theirs.clients, named) && retry.Sleep(ctx, statisticsLag) {
		theirs, err = takeSnapshot(ctx, o)
	}
	if err == nil && theirs.Clients > 0 {
		err = fmt.Errorf("clients left on the old cluster: %d (%s). Point them to Warren, or leave them behind with --ignore-clients",
			theirs.Clients, strings.Join(theirs.Labels, ", "))
	}
	return theirs, err
}

// checkNotSealed returns an error if this cluster is sealed, because its clients have left for another site and would not get adopted messages.
func (s *Service) checkNotSealed() (err error) {
	s.View(func(st *state.State) {
		if seal := st.Seal(); seal.IsSet() {
			err = fmt.Errorf("this cluster is sealed, because %s; adopt at the site that serves, or run warren standby unseal first", seal.Reason())
		}
	})
	return err
}

// checkNoRestore returns an error while a restore is unfinished, so that no virtual host is handed to the old cluster then. The mover would pass
// the restored messages on to queues whose limits the restore does not see. The check covers all virtual hosts, because a restore's record
// does not say which ones it fills.
func (s *Service) checkNoRestore() (err error) {
	s.View(func(st *state.State) {
		for _, g := range st.Globals() {
			if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
				err = fmt.Errorf("the restore of backup %q is not finished: finish it or give it up first (warren doctor says how)", r.Backup)
			}
		}
	})
	return err
}
