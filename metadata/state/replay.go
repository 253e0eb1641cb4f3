package state

// An x-recent-history exchange replays its stored messages, its history, to the destination of each new binding. Until that is done, the
// metadata record the binding as owed the history, so that a bind which is retried after a failure can distinguish a complete replay from
// an interrupted one.

const numReplayHistory = 135

// ReplayStep is what a ReplayHistory command does.
type ReplayStep uint8

const (
	// ReplayClaim adds the binding, as Bind does. Result.Created means that Owner has to replay the history, because the binding is new or
	// its replay was interrupted. It is refused with CodeInUse while a connection on a node that is up is replaying it.
	ReplayClaim ReplayStep = iota + 1
	// ReplaySeize is like ReplayClaim, but takes the replay over even from a connection on a node that is up.
	ReplaySeize
	// ReplayRelease gives up Owner's claim, so that the next claimant replays the history.
	ReplayRelease
	// ReplayFinish records that the destination has the history.
	ReplayFinish
)

// ReplayHistory is one step in giving a binding the history of its source.
type ReplayHistory struct {
	Binding Binding    `msgpack:"b"`
	Owner   Owner      `msgpack:"ow"`
	Step    ReplayStep `msgpack:"s"`
}

func (*ReplayHistory) number() uint16 { return numReplayHistory }

// replay is a binding that is still owed its history. Immutable.
type replay struct {
	Binding Binding `msgpack:"b"`
	Owner   Owner   `msgpack:"ow"` // the connection that is replaying the history; zero if there is none
}

// ReplayReleases are the commands that release the replays which connections of an incarnation have claimed.
func (s *State) ReplayReleases(node string, incarnation uint64) (releases []*ReplayHistory) {
	for _, r := range tableAll(&s.replays) {
		if r.Owner.Node == node && r.Owner.Incarnation == incarnation {
			releases = append(releases, &ReplayHistory{Binding: r.Binding, Owner: r.Owner, Step: ReplayRelease})
		}
	}
	return releases
}

// replayHistory executes one ReplayStep. A release or finish by a connection that does not hold the claim changes nothing.
func (s *State) replayHistory(c *ReplayHistory) Result {
	k := bindingKey(&c.Binding)
	owed, unfinished := tableGet(&s.replays, k)
	if c.Step == ReplayRelease || c.Step == ReplayFinish {
		switch {
		case !unfinished || owed.Owner != c.Owner:
		case c.Step == ReplayFinish:
			tableDel(&s.replays, k)
		default:
			tablePut(&s.replays, k, &replay{Binding: c.Binding})
		}
		return Result{}
	}
	// An existing binding that is owed nothing needs no replay.
	if r := s.bind(&Bind{Binding: c.Binding, Owner: c.Owner}); r.Err != nil || !r.Created && !unfinished {
		return r
	}
	if unfinished && c.Step == ReplayClaim {
		if n, ok := s.Node(owed.Owner.Node); ok && n.Status.Up() && n.Incarnation == owed.Owner.Incarnation {
			return refused(CodeInUse, KindBinding, c.Binding.Vhost, c.Binding.Source)
		}
	}
	tablePut(&s.replays, k, &replay{Binding: c.Binding, Owner: c.Owner})
	return Result{Created: true}
}
