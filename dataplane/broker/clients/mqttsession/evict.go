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

// This file is the side of the node that may have an older connection.

const callClaim = "devices.claim"

// endingWait is how long a question waits for connections to end before it has to be asked again. It occupies one of
// the links' handlers, which the failover that those connections may be waiting for needs, too.
const endingWait = 500 * time.Millisecond

// stamp orders the claims of all nodes. A claim is newer than every one that its node has heard of, and otherwise the
// cluster's time decides. So a question that was held up for seconds ends no connection that came after its own.
type stamp struct {
	Clock int64  `msgpack:"t"` // microseconds
	Node  string `msgpack:"n"`
}

func (a stamp) compare(b stamp) int {
	return cmp.Or(cmp.Compare(a.Clock, b.Clock), cmp.Compare(a.Node, b.Node))
}

type claimQuestion struct {
	Identity identity `msgpack:"i"`
	Stamp    stamp    `msgpack:"s"`
	Applied  uint64   `msgpack:"a"` // by the node that asks
	// User (state.FeatureRelease8) is the ownerName of the new connection's user. If it is set, the question ends no connection of another
	// user, unless Displaces says that the user has the permissions for that.
	User      string `msgpack:"u,omitempty"`
	Displaces bool   `msgpack:"d,omitempty"`
}

type claimAnswer struct {
	Newer   bool   `msgpack:"n"`           // a newer connection is here
	Ending  bool   `msgpack:"e"`           // an older one has not ended yet
	Foreign bool   `msgpack:"f,omitempty"` // an older one belongs to another user, so none was ended
	Clock   int64  `msgpack:"t"`
	Applied uint64 `msgpack:"a"`
	// Idle is for how long, at least, no connection of the identity has ended here.
	Idle time.Duration `msgpack:"i"`
}

// claims are those of this node's connections; guarded by Service.mu.
type claims struct {
	of      map[identity][]*Device
	clock   int64                    // of the newest stamp that this node has made or heard of
	applied uint64                   // the newest entry that another node has named
	permits map[string]chan struct{} // by node, one for each eviction

	// ended is when a connection last ended, by the hash of its identity, counted from began.
	ended [1024]time.Duration
	began time.Time
	seed  maphash.Seed
}

func newClaims() *claims {
	return &claims{
		of: map[identity][]*Device{}, permits: map[string]chan struct{}{}, began: time.Now(), seed: maphash.MakeSeed(),
	}
}

func (c *claims) endOf(id identity) *time.Duration {
	return &c.ended[maphash.Comparable(c.seed, id)%uint64(len(c.ended))]
}

// Register answers the other nodes for the service that is present, which may be nil. The links must not have been
// started yet.
func Register(handle func(method string, h link.CallHandler), present func() *Service) {
	handle(callClaim, link.Answer(func(ctx context.Context, q claimQuestion) (a claimAnswer, _ error) {
		if s := present(); s != nil {
			a = s.answerClaim(ctx, q)
		}
		return a, nil
	}))
	handle(callAwaitRetained, link.Answer(func(ctx context.Context, q awaitRetainedQuestion) (bool, error) {
		if s := present(); s != nil {
			s.answerAwaitRetained(ctx, q)
		}
		return true, nil
	}))
}

func (s *Service) answerClaim(ctx context.Context, q claimQuestion) (a claimAnswer) {
	s.hear(q.Stamp.Clock, q.Applied)
	older, newer := s.rivals(q.Identity, q.Stamp)
	isForeign := func(d *Device) bool { return q.User != "" && d.user != q.User }
	// Another user's newer claim may yet be refused. If it is not, its own question ends the connection that asks here.
	a.Newer = slices.ContainsFunc(newer, func(d *Device) bool { return !isForeign(d) || d.admitted.Load() })
	a.Foreign = !q.Displaces && slices.ContainsFunc(older, func(d *Device) bool { return isForeign(d) && !d.denied.Load() && !d.isClosed() })
	if !a.Newer && !a.Foreign && len(older) > 0 {
		ctx, cancel := context.WithTimeout(ctx, endingWait)
		defer cancel()
		a.Ending = evict(ctx, older) != nil
	}
	a.Applied = s.cfg.Node.Applied()
	s.mu.Lock()
	defer s.mu.Unlock()
	a.Clock, a.Idle = s.claims.clock, time.Since(s.claims.began)-*s.claims.endOf(q.Identity)
	return a
}

// rivals are this node's connections of an identity that are older than a stamp, and those that are newer.
func (s *Service) rivals(id identity, than stamp) (older, newer []*Device) {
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

// hear takes what another node's question or answer says of the stamps and the metadata.
func (s *Service) hear(clock int64, applied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims.clock, s.claims.applied = max(s.claims.clock, clock), max(s.claims.applied, applied)
}

func (s *Service) newestEntry() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.claims.applied
}

// note gives a connection its stamp, and makes it known to the claims of others.
func (s *Service) note(d *Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.claims
	c.clock = max(c.clock+1, int64(s.cfg.Node.Time())*1000)
	d.stamp = stamp{c.clock, s.cfg.Self.Name}
	c.of[d.id] = append(c.of[d.id], d)
}

func (s *Service) unclaim(d *Device) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.claims
	*c.endOf(d.id) = time.Since(c.began)
	c.of[d.id] = slices.DeleteFunc(c.of[d.id], func(other *Device) bool { return other == d })
	if len(c.of[d.id]) == 0 {
		delete(c.of, d.id)
	}
}
