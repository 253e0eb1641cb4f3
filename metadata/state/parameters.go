package state

import (
	"cmp"
	"slices"
)

// Numbers of the commands about runtime parameters; see command.go.
const (
	numSetParameter     = 65
	numClearParameter   = 66
	numReplaceParameter = 67
	numStartParameter   = 275
)

// Parameter is a runtime parameter of a virtual host, such as a shovel. The work that it defines is its job, and the node that does that
// work is its runner. Value is JSON that package parameter has validated. Limits and operator policies, which RabbitMQ also keeps as
// parameters, have records of their own. Immutable.
type Parameter struct {
	Vhost     string `msgpack:"v"`
	Component string `msgpack:"c"`
	Name      string `msgpack:"n"`
	Value     string `msgpack:"j"`
	// Version is the Raft index of the SetParameter that gave the value.
	Version uint64 `msgpack:"x"`
	// Runner is the one node that runs the job. It is zero while no node can.
	Runner NodeIncarnation `msgpack:"r"`
	// Term is the Raft index at which the runner was named.
	Term uint64 `msgpack:"t"`
	// PreviousRunnerMayRun means that the previous runner may still be at work until its leases have expired.
	PreviousRunnerMayRun bool `msgpack:"d,omitempty"`
	// Site stands for this cluster in the names of the job's queues at other brokers. It is the name that the cluster had when the
	// parameter was first set, or its TaggedSite (FeatureRelease8). "" means the cluster's present name. See SiteOf.
	Site string `msgpack:"s,omitempty"`
	// Position is the progress of a shovel. It is nil until a runner has recorded one.
	Position *Position `msgpack:"p,omitempty"`
	// Crashes counts the runners in a row that died before the job had run long enough to count as harmless (NoteProgress.Steady).
	Crashes int `msgpack:"k,omitempty"`
	// OnTrial means that the present runner has started the job after those crashes.
	OnTrial bool `msgpack:"o,omitempty"`
	// FormerBindings (FeatureRelease3) lists the source bindings of a shovel's earlier definitions, until a runner has removed them from the
	// shovel's queue.
	FormerBindings []SourceBinding `msgpack:"f,omitempty"`
	// Sources (FeatureRelease5) lists the sources at which the job has, or may still have, a queue of its own.
	Sources []JobSource `msgpack:"q,omitempty"`
	// Held (FeatureRelease9) keeps the job from running until StartParameter. A restore sets it for a shovel or an upstream that would take
	// messages from another broker. An edit keeps the hold, because load_definitions sets its parameters again at each start.
	Held bool `msgpack:"h,omitempty"`
}

// SetParameter creates or replaces a parameter; Result.Created says which. It is refused with CodeNotFound if the vhost does not exist.
type SetParameter struct {
	Vhost     string `msgpack:"v"`
	Component string `msgpack:"c"`
	Name      string `msgpack:"n"`
	Value     string `msgpack:"j"`
	// Site, Position and FormerBindings, if set, are those that the parameter had in another cluster. See RecreateCommand.
	Site           string          `msgpack:"s,omitempty"`
	Position       *Position       `msgpack:"p,omitempty"`
	FormerBindings []SourceBinding `msgpack:"f,omitempty"`
	// Held (FeatureRelease9) sets Parameter.Held. False leaves that field as it is.
	Held bool `msgpack:"h,omitempty"`
}

// StartParameter (FeatureRelease9) lets the job of a held parameter run. It changes no other parameter, and is refused with CodeNotFound if
// the parameter does not exist.
type StartParameter struct {
	Vhost     string `msgpack:"v"`
	Component string `msgpack:"c"`
	Name      string `msgpack:"n"`
}

// ReplaceParameter is a conditional SetParameter. It is refused with CodeStale unless the parameter still has the given Version and Term.
// If both are 0, the parameter must not exist.
type ReplaceParameter struct {
	Set     SetParameter `msgpack:"s"`
	Version uint64       `msgpack:"x"`
	Term    uint64       `msgpack:"t"`
}

// ClearParameter removes a parameter, and is refused with CodeNotFound if there is none. A runner that has finished its job sets Version
// and Term. The command is then refused with CodeStale if the parameter has got another value or another runner.
type ClearParameter struct {
	Vhost     string `msgpack:"v"`
	Component string `msgpack:"c"`
	Name      string `msgpack:"n"`
	Version   uint64 `msgpack:"x,omitempty"`
	Term      uint64 `msgpack:"t,omitempty"`
}

func (*SetParameter) number() uint16     { return numSetParameter }
func (*ReplaceParameter) number() uint16 { return numReplaceParameter }
func (*ClearParameter) number() uint16   { return numClearParameter }
func (*StartParameter) number() uint16   { return numStartParameter }

func parameterCommands() []Command {
	return []Command{&SetParameter{}, &ClearParameter{}, &ReplaceParameter{}, &NoteProgress{}, &NoteSource{}, &SwapSeal{}, &StartParameter{}}
}

// executeParameter runs a command about parameters or the seal; ok is false for any other command.
func (s *State) executeParameter(index uint64, cmd Command) (r Result, ok bool) {
	switch c := cmd.(type) {
	case *SetParameter:
		return s.setParameter(index, c), true
	case *ReplaceParameter:
		return s.replaceParameter(index, c), true
	case *ClearParameter:
		return s.clearParameter(c), true
	case *StartParameter:
		return s.startParameter(index, c), true
	case *NoteSource:
		return s.noteSourceOfJob(c), true
	case *SwapSeal:
		return s.swapSeal(c), true
	case *NoteProgress:
		return s.noteProgress(c), true
	}
	return Result{}, false
}

// setParameter stores a parameter's new value, and names a runner if the job has none. An edit keeps a shovel's position in its source, but
// resets its counts of moved messages and of crashes.
func (s *State) setParameter(index uint64, c *SetParameter) Result {
	if _, ok := largeGet(&s.vhosts, c.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	now := Parameter{Vhost: c.Vhost, Component: c.Component, Name: c.Name}
	was, existed := s.Parameter(c.Vhost, c.Component, c.Name)
	if existed {
		now = *was
	}
	// A new job that declares queues at other brokers gets a tagged site if the cluster's name alone may not be unique; see OwnSite.
	declaresQueues := c.Component == "shovel" || c.Component == "federation-upstream"
	tagsSites := s.keepsSites() && s.tagsSites()
	if !existed && declaresQueues && tagsSites && s.OwnSite() != s.clusterName {
		now.Site = s.OwnSite()
	}
	if c.Component == "shovel" && s.keepsFormerBindings() {
		now.FormerBindings = formerBindings(&now, c)
	}
	now.Value, now.Version = c.Value, index
	now.Crashes, now.OnTrial = 0, false
	now.Site, now.Held = cmp.Or(c.Site, now.Site), now.Held || c.Held
	if now.Position != nil {
		now.Position = &Position{Source: now.Position.Source, Next: now.Position.Next, Last: now.Position.Last}
	}
	now.Position = cmp.Or(c.Position, now.Position)
	if now.Runner == (NodeIncarnation{}) {
		s.chooseRunner(index, &now, false) // false: no earlier runner is in doubt
	}
	s.putParameter(&now)
	return Result{Created: !existed}
}

func (s *State) replaceParameter(index uint64, c *ReplaceParameter) Result {
	var now Parameter
	if p, ok := s.Parameter(c.Set.Vhost, c.Set.Component, c.Set.Name); ok {
		now = *p
	}
	if c.Term != now.Term || c.Version != now.Version {
		return staleError(KindParameter, c.Set.Vhost, c.Set.Name, "version %d and term %d, but it has %d and %d", c.Version, c.Term, now.Version, now.Term)
	}
	return s.setParameter(index, &c.Set)
}

func (s *State) clearParameter(c *ClearParameter) Result {
	p, ok := s.Parameter(c.Vhost, c.Component, c.Name)
	switch {
	case !ok:
		return refused(CodeNotFound, KindParameter, c.Vhost, c.Name)
	case c.Term != 0 && (c.Term != p.Term || c.Version != p.Version):
		return staleError(KindParameter, c.Vhost, c.Name, "version %d and term %d, but it has %d and %d", c.Version, c.Term, p.Version, p.Term)
	}
	tableDel(&s.parameters, parameterKey(p))
	s.parametersChanged(p.Vhost)
	return Result{}
}

// startParameter ends a hold. The job has not run yet, so it gets a new version and no history of crashes, as after an edit.
func (s *State) startParameter(index uint64, c *StartParameter) Result {
	was, ok := s.Parameter(c.Vhost, c.Component, c.Name)
	if !ok {
		return refused(CodeNotFound, KindParameter, c.Vhost, c.Name)
	}
	if was.Held {
		now := *was
		now.Held, now.Version, now.Crashes, now.OnTrial = false, index, 0, false
		s.putParameter(&now)
	}
	return Result{}
}

func parameterKey(p *Parameter) string { return key(p.Vhost, p.Component, p.Name) }

// putParameter stores a parameter's record, and reports ParametersChanged.
func (s *State) putParameter(p *Parameter) {
	tablePut(&s.parameters, parameterKey(p), p)
	s.parametersChanged(p.Vhost)
}

// parametersChanged adds ParametersChanged for a virtual host to the command's changes, unless it is there already.
func (s *State) parametersChanged(vhost string) {
	if !slices.ContainsFunc(s.changes, func(c Change) bool { return c.Kind == ParametersChanged && c.Vhost == vhost }) {
		s.changes = append(s.changes, Change{Kind: ParametersChanged, Vhost: vhost})
	}
}

// chooseRunner gives a parameter's job to the running node with the fewest jobs, the first by name among equals, under a new term. The job has no
// runner if no node can take it. doubt says that the previous runner may still be at work. An earlier doubt is kept if the job has had no runner
// since.
func (s *State) chooseRunner(index uint64, p *Parameter, doubt bool) {
	runs := map[string]int{}
	for _, o := range s.parameters.vals {
		runs[o.Runner.Node]++
	}
	was := p.Runner
	p.Runner, p.Term = NodeIncarnation{}, index
	for _, n := range s.nodes.vals {
		if n.Status == NodeRunning && !n.Witness && (p.Runner.Node == "" || runs[n.Name] < runs[p.Runner.Node]) {
			p.Runner = NodeIncarnation{n.Name, n.Incarnation}
		}
	}
	inherited := p.PreviousRunnerMayRun && was.Node == ""
	p.PreviousRunnerMayRun = doubt || inherited
}

// reassignRunners names a new runner for each parameter that has none, or whose runner is down, draining or an old incarnation. It counts a crash of
// the job where the runner has died.
func (s *State) reassignRunners(index uint64) {
	for _, was := range tableAll(&s.parameters) {
		n, known := tableGet(&s.nodes, was.Runner.Node)
		if known && n.Status == NodeRunning && n.Incarnation == was.Runner.Incarnation {
			continue
		}
		now := *was
		// The previous runner has certainly ended if its node is fenced or has restarted. A restart proves nothing if the new incarnation
		// has superseded the runner while that may still be running (Replaced).
		restarted := known && n.Incarnation > was.Runner.Incarnation && n.Replaced != was.Runner.Incarnation
		ended := was.Runner.Node == "" || (known && n.Fenced) || restarted
		if s.runnerCrashed(was) && s.countsCrashes() {
			now.Crashes++
		}
		now.OnTrial = false
		s.chooseRunner(index, &now, !ended)
		if now.Runner != was.Runner || now.PreviousRunnerMayRun != was.PreviousRunnerMayRun {
			s.putParameter(&now)
		}
	}
}

// Parameter finds a runtime parameter of a vhost.
func (s *State) Parameter(vhost, component, name string) (*Parameter, bool) {
	return tableGet(&s.parameters, key(vhost, component, name))
}

// Parameters are a vhost's runtime parameters by component and name.
func (s *State) Parameters(vhost string) []*Parameter { return tableUnder(&s.parameters, key(vhost)) }

// AllParameters returns the runtime parameters of all vhosts.
func (s *State) AllParameters() []*Parameter { return tableAll(&s.parameters) }

// VhostsWithParameter returns the names of the virtual hosts that have a runtime parameter of a component, in the order of Vhosts.
func (s *State) VhostsWithParameter(component string) (names []string) {
	for _, p := range s.parameters.vals {
		if p.Component == component {
			names = append(names, p.Vhost)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Component and name of the parameter that a vhost has while it is taken over from another cluster (adoption.md, The record).
const (
	ComponentAdoption = "warren-adoption"
	AdoptionName      = "vhost"
)

// Adoption returns the parameter that records a vhost's adoption from another cluster, or nil if there is none.
func (s *State) Adoption(vhost string) *Parameter {
	p, _ := s.Parameter(vhost, ComponentAdoption, AdoptionName)
	return p
}
