package mqttsession

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"warren/dataplane/link"
)

// MQTT allows one connection for each client identifier. This file answers the claim of a new connection, which may be on another node, by
// closing this node's older connections with that identifier. claims.go is the side that asks.

const callClaim = "devices.claim"

// endingWait is how long an answer waits for the older connections to end; after that, the other node has to ask again. The wait is short
// because it occupies a call handler of the links. Those connections may be waiting for a failover, which needs the handlers too.
const endingWait = 500 * time.Millisecond

// stamp is a hybrid logical timestamp that orders the claims of all nodes. A claim is newer than every claim that its node has heard of;
// otherwise the cluster's time decides. A request that was delayed for seconds therefore closes no connection that is newer than its own.
type stamp struct {
	Clock int64  `msgpack:"t"` // microseconds
	Node  string `msgpack:"n"`
}

func (a stamp) compare(b stamp) int {
	return cmp.Or(cmp.Compare(a.Clock, b.Clock), cmp.Compare(a.Node, b.Node))
}

// claimQuestion asks a node to close its connections of Identity that are older than Stamp.
type claimQuestion struct {
	Identity identity `msgpack:"i"`
	Stamp    stamp    `msgpack:"s"`
	Applied  uint64   `msgpack:"a"` // the Raft index that the asking node has applied
	// User is the ownerName of the new connection's user. The request closes no connection of another user,
	// unless Displaces says that the user has the permissions for that.
	User      string `msgpack:"u,omitempty"`
	Displaces bool   `msgpack:"d,omitempty"`
}

// claimAnswer is a node's answer to a claimQuestion.
type claimAnswer struct {
	Newer   bool   `msgpack:"n"`           // a newer connection is here
	Ending  bool   `msgpack:"e"`           // an older one has not ended yet
	Foreign bool   `msgpack:"f,omitempty"` // an older one belongs to another user, so none was ended
	Clock   int64  `msgpack:"t"`           // the answering node's claims.clock
	Applied uint64 `msgpack:"a"`           // its applied Raft index, for which the asking node waits
	// Idle is a lower bound on the time since a connection of the identity last ended here.
	Idle time.Duration `msgpack:"i"`
}

// claims holds the claims of this node's connections. It is guarded by Service.mu.
type claims struct {
	of      map[identity][]*Device
	clock   int64                    // of the newest stamp that this node has made or heard of
	applied uint64                   // the highest applied Raft index that another node has reported
	permits map[string]chan struct{} // by node: a semaphore with a slot for each eviction in flight

	// ended records when a connection last ended, as the time since began. It is indexed by a hash of the identity.
	ended [1024]time.Duration
	began time.Time
	seed  maphash.Seed
}

func newClaims() *claims {
	return &claims{
		of: map[identity][]*Device{}, permits: map[string]chan struct{}{}, began: time.Now(), seed: maphash.MakeSeed(),
	}
}

// lastEndSlot returns an identity's slot in ended. Identities may share a slot, which is why claimAnswer.Idle is only a lower bound.
func (c *claims) lastEndSlot(id identity) *time.Duration {
	return &c.ended[maphash.Comparable(c.seed, id)%uint64(len(c.ended))]
}

// Register installs the handlers for the calls of other nodes. present returns the current service, or nil if there is none. The links must
// not have been started yet.
func Register(handle func(method string, h link.CallHandler), present func() *Service) {
	handle(callClaim, link.TypedHandler(func(ctx context.Context, q claimQuestion) (a claimAnswer, _ error) {
		if s := present(); s != nil {
			a = s.answerClaim(ctx, q)
		}
		return a, nil
	}))
	handle(callAwaitRetained, link.TypedHandler(func(ctx context.Context, q awaitRetainedQuestion) (bool, error) {
		if s := present(); s != nil {
			s.answerAwaitRetained(ctx, q)
		}
		return true, nil
	}))
}

// answerClaim closes this node's older connections of the identity, unless a newer one is here or an older one belongs to another user. It
// waits up to endingWait for them to end.
func (s *Service) answerClaim(ctx context.Context, q claimQuestion) (a claimAnswer) {
	s.mergeRemoteClock(q.Stamp.Clock, q.Applied)
	older, newer := s.connectionsAround(q.Identity, q.Stamp)
	isForeign := func(d *Device) bool { return d.user != q.User }
	// Another user's newer claim may still be refused, so it does not count yet. If it is accepted, its own request closes the connection
	// that asks here.
	a.Newer = slices.ContainsFunc(newer, func(d *Device) bool { return !isForeign(d) || d.admitted.Load() })
	// A claim that was denied, or whose connection is closed, blocks no other user.
	a.Foreign = !q.Displaces && slices.ContainsFunc(older, func(d *Device) bool { return isForeign(d) && !d.denied.Load() && !d.isClosed() })
	if !a.Newer && !a.Foreign && len(older) > 0 {
		ctx, cancel := context.WithTimeout(ctx, endingWait)
		defer cancel()
		a.Ending = evict(ctx, older) != nil
	}
	a.Applied = s.cfg.Node.Applied()
	s.mu.Lock()
	defer s.mu.Unlock()
	a.Clock, a.Idle = s.claims.clock, time.Since(s.claims.began)-*s.claims.lastEndSlot(q.Identity)
	return a
}

// connectionsAround are this node's connections of an identity that are older than a stamp, and those that are newer.
func (s *Service) connectionsAround(id identity, than stamp) (older, newer []*Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.claims.of[id] {
		if order := d.stamp.compare(than); order < 0 {
			older = append(older, d)
		} else if order > 0 {
			newer = append(newer, d)
		}
	}
	return older, newer
}

// evict ends connections, and waits until they are gone.
func evict(ctx context.Context, devices []*Device) error {
	for _, d := range devices {
		d.sink.TakenOver()
	}
	for _, d := range devices {
		select {
		case <-d.gone:
		case <-ctx.Done():
			return fmt.Errorf("wait for the client's last connection to end: %w", context.Cause(ctx))
		}
	}
	return nil
}

// mergeRemoteClock records the stamp clock and the applied Raft index from another node's request or answer.
func (s *Service) mergeRemoteClock(clock int64, applied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims.clock, s.claims.applied = max(s.claims.clock, clock), max(s.claims.applied, applied)
}

func (s *Service) highestRemoteIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.claims.applied
}

// registerClaim gives a connection its stamp and registers its claim, so that other claims find it.
func (s *Service) registerClaim(d *Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.claims
	c.clock = max(c.clock+1, int64(s.cfg.Node.Time())*1000)
	d.stamp = stamp{c.clock, s.cfg.Self.Name}
	c.of[d.id] = append(c.of[d.id], d)
}

// releaseClaim removes the claim of a connection that has ended, and records when it ended.
func (s *Service) releaseClaim(d *Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.claims
	*c.lastEndSlot(d.id) = time.Since(c.began)
	c.of[d.id] = slices.DeleteFunc(c.of[d.id], func(other *Device) bool { return other == d })
	if len(c.of[d.id]) == 0 {
		delete(c.of, d.id)
	}
}
