package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/metadata/state"
)

// exporter turns metadata into catalog objects. err holds the first error in encoding a command.
type exporter struct {
	s       *state.State
	objects []Object
	err     error
	// fromJSON is true if the metadata were built from JSON definitions, which have neither shovel positions nor the number of a queue's
	// members.
	fromJSON bool
}

// orNil returns nil for an empty list. The two are encoded differently, and objects are compared by their bytes.
func orNil[S ~[]E, E any](list S) S {
	if len(list) == 0 {
		return nil
	}
	return list
}

// add appends an object with the commands that create it.
func (e *exporter) add(o Object, cmds ...state.Command) {
	for _, cmd := range cmds {
		data, err := state.Encode(cmd, state.Request{})
		e.err = cmp.Or(e.err, err)
		o.Commands = append(o.Commands, data)
	}
	e.objects = append(e.objects, o)
}

// Export lists the applications' definitions in the metadata, in an order in which they can be created. It leaves out the data about the
// cluster's own nodes, connections, backups and adoptions.
func Export(s *state.State) ([]Object, error) { return (&exporter{s: s}).all() }

func (e *exporter) all() ([]Object, error) {
	e.access()
	for _, g := range e.s.Globals() {
		e.global(g)
	}
	// An import takes all policies before the first exchange or queue. Limits come after the queues, which may exceed them.
	for _, part := range []func(*state.Vhost){e.policies, e.exchanges, e.queues, e.bindings, e.settings} {
		for _, v := range e.s.Vhosts() {
			part(v)
		}
	}
	return e.objects, e.err
}

// access adds the users, the virtual hosts, and their limits and permissions, except the limits of virtual hosts.
func (e *exporter) access() {
	for _, u := range e.s.Users() {
		user := *u
		user.PasswordHash, user.Tags = orNil(u.PasswordHash), orNil(u.Tags)
		e.add(Object{Kind: User, Name: u.Name}, &state.PutUser{User: user})
	}
	for _, l := range e.s.AllUserLimits() {
		e.add(Object{Kind: UserLimits, Name: l.Owner}, &state.SetUserLimits{User: l.Owner, Limits: l.Limits})
	}
	for _, v := range e.s.Vhosts() {
		e.add(Object{Kind: VHost, VHost: v.Name},
			&state.PutVhost{Name: v.Name, Description: v.Description, Tags: orNil(v.Tags), DefaultQueueType: v.DefaultQueueType})
	}
	e.rights(e.s.AllPermissions(), e.s.TopicPermissions())
}

func (e *exporter) rights(permissions []*state.Permission, topics []*state.TopicPermission) {
	for _, p := range permissions {
		e.add(Object{Kind: Permission, VHost: p.Vhost, Name: p.User}, &state.SetPermission{Permission: *p})
	}
	for _, p := range topics {
		e.add(Object{Kind: TopicPermission, VHost: p.Vhost, Name: p.User, Detail: p.Exchange},
			&state.SetTopicPermission{Permission: *p})
	}
}

// global adds a global parameter, unless it is one of those that backups and restores keep for themselves.
func (e *exporter) global(g *state.Global) {
	if strings.HasPrefix(g.Name, admin.BackupParameters) {
		return
	}
	set := &state.SetGlobalParameter{Name: g.Name, Value: g.Value}
	if g.Name == state.ClusterNameParameter {
		set.Text = e.s.ClusterName()
	}
	e.add(Object{Kind: Global, Name: g.Name}, set)
}

func (e *exporter) policies(v *state.Vhost) {
	for _, p := range e.s.Policies(v.Name, false) {
		e.add(Object{Kind: Policy, VHost: v.Name, Name: p.Name}, &state.SetPolicy{Policy: *p})
	}
	for _, p := range e.s.Policies(v.Name, true) {
		e.add(Object{Kind: OperatorPolicy, VHost: v.Name, Name: p.Name}, &state.SetPolicy{Policy: *p, Operator: true})
	}
}

// exchanges adds a virtual host's exchanges, except the predeclared ones. An exchange's own queue is part of its object, and is declared
// first, so that the exchange is not created if a limit refuses the queue.
func (e *exporter) exchanges(v *state.Vhost) {
	for _, x := range e.s.Exchanges(v.Name) {
		if predeclared(x.Name) {
			continue
		}
		var cmds []state.Command
		if own := state.OwnQueue(x.Name, x.Type); own != "" {
			if q, ok := e.s.Queue(v.Name, own); ok {
				cmds = append(cmds, e.declarationOf(q))
			}
		}
		e.add(Object{Kind: Exchange, VHost: v.Name, Name: x.Name}, append(cmds, &state.DeclareExchange{
			Vhost: v.Name, Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
			Arguments: x.Arguments, EquivalenceArgs: orNil(x.EquivalenceArgs),
		})...)
	}
}

func predeclared(exchange string) bool {
	switch exchange {
	case "", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic", state.TraceExchange:
		return true
	}
	return false
}

// declarationOf is the command that declares a queue again. It leaves out HadConsumers: an auto-delete queue would delete
// itself before its consumers are back.
func (e *exporter) declarationOf(q *state.Queue) *state.DeclareQueue {
	cmd := &state.DeclareQueue{
		Vhost: q.Vhost, Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments,
		EquivalenceArgs: orNil(q.EquivalenceArgs),
	}
	if !e.fromJSON {
		cmd.GroupSize, cmd.FormerDeclarations = q.GroupSize, orNil(q.FormerDeclarations)
	}
	if state.IsBuffer(q.Name) { // include the current source exchanges, because a restore may give the bindings to a queue of another name
		cmd.Sources = e.s.SourcesOf(q.Vhost, q.Name)
	}
	return cmd
}

// queues adds a virtual host's queues with their pauses and protections. It leaves out exclusive queues, and the declaration of a queue
// that belongs to an exchange (HoldingExchange).
func (e *exporter) queues(v *state.Vhost) {
	for _, q := range e.s.VhostQueues(v.Name) {
		if _, own := q.HoldingExchange(); !own && !q.Exclusive {
			e.add(Object{Kind: Queue, VHost: v.Name, Name: q.Name}, e.declarationOf(q))
		}
		if q.Paused && !q.Exclusive {
			e.add(Object{Kind: QueuePause, VHost: v.Name, Name: q.Name}, &state.PauseQueue{Vhost: v.Name, Queue: q.Name, On: true})
		}
		if q.Protected {
			e.add(Object{Kind: QueueProtection, VHost: v.Name, Name: q.Name}, &state.Protect{Vhost: v.Name, Queue: q.Name, On: true})
		}
	}
}

// bindings adds a virtual host's bindings, except those of exclusive queues.
func (e *exporter) bindings(v *state.Vhost) {
	for _, b := range e.s.Bindings(v.Name) {
		if q, ok := e.s.Queue(v.Name, b.Destination); ok && b.Kind == state.KindQueue && q.Exclusive {
			continue
		}
		// A binding has no name, so Detail distinguishes the bindings of one destination.
		detail := fmt.Sprintf("%q %s %q %x", b.Source, b.Kind, b.RoutingKey, b.Arguments)
		var cmd state.Command = &state.Bind{Binding: *b}
		// The binding has yet to get the messages that its recent-history exchange has stored.
		if e.s.HasPendingReplay(b) {
			cmd = &state.ReplayHistory{Binding: *b, Step: state.ReplayClaim}
		}
		e.add(Object{Kind: Binding, VHost: v.Name, Name: b.Destination, Detail: detail}, cmd)
	}
}

// settings adds a virtual host's limits, protection, tracing and runtime parameters, except the record of an adoption.
func (e *exporter) settings(v *state.Vhost) {
	if l := e.s.VhostLimits(v.Name); l != nil {
		e.add(Object{Kind: VHostLimits, VHost: v.Name}, &state.SetVhostLimits{Vhost: v.Name, Limits: l.Limits})
	}
	if v.Protected {
		e.add(Object{Kind: VHostProtection, VHost: v.Name}, &state.Protect{Vhost: v.Name, On: true})
	}
	if v.Tracing {
		e.add(Object{Kind: Tracing, VHost: v.Name}, &state.SetTracing{Vhost: v.Name, On: true})
	}
	for _, p := range e.s.Parameters(v.Name) {
		if p.Component != state.ComponentAdoption {
			e.add(Object{Kind: Parameter, VHost: v.Name, Name: p.Name, Detail: p.Component}, e.setParameterCommand(p))
		}
	}
}

// setParameterCommand returns the command that sets a parameter again. It marks a shovel's position as unknown if none is recorded and the source
// may be a stream, because a shovel without a position would begin at the stream's end.
func (e *exporter) setParameterCommand(p *state.Parameter) *state.SetParameter {
	set := e.s.RecreateCommand(p)
	// A site is the name that stands for the cluster in the names of a job's queues at other brokers.
	if e.fromJSON { // the releases whose backups have only definitions had no tagged sites
		set.Site = e.s.ClusterName()
	}
	// In metadata that record positions, a missing position means that the shovel has none.
	if set.Position != nil || (!e.fromJSON && e.s.KeepsPositions()) {
		return set
	}
	vhost, name, local := check.ShovelSource(set)
	// The type of a source queue in another cluster is not known here, so that queue may be a stream.
	if q, ok := e.s.Queue(vhost, name); name != "" && (!local || ok && q.DeclaredType() == state.Stream) {
		set.Position = new(state.UnknownPosition(name))
	}
	return set
}

// WithQueue adds a queue to the objects of Export, and its virtual host if that is missing.
func WithQueue(objects []Object, q *state.DeclareQueue) ([]Object, error) {
	var e exporter
	if !slices.ContainsFunc(objects, func(o Object) bool { return o.Kind == VHost && o.VHost == q.Vhost }) {
		e.add(Object{Kind: VHost, VHost: q.Vhost}, &state.PutVhost{Name: q.Vhost})
	}
	e.objects = append(e.objects, objects...)
	e.add(Object{Kind: Queue, VHost: q.Vhost, Name: q.Name}, q)
	return e.objects, e.err
}
