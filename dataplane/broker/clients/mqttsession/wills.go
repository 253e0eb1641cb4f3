package mqttsession

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// This file stores and sends the wills of MQTT clients. A will is a held row (queue.Hold) in the virtual host's table of sessions, so it
// survives its client's node. Releasing the row (queue.Release) publishes the will, at once or at a given time. A will is orphaned if its
// connection has gone with its node; a periodic sweep of the tables finds such wills and releases them. A review checks that a will's user
// may still publish it.

// willInfo identifies a will, and is encoded in the key of its row. It differs for each connection, so a late change to an old will cannot
// affect a new one.
type willInfo struct {
	// Cluster distinguishes the wills restored from a backup from those of a new node that has the old node's name and numbers its
	// incarnations from the start.
	Cluster     string `json:"cluster,omitempty"`
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
	Connection  uint64 `json:"connection"`
	Delay       int64  `json:"delay,omitempty"` // milliseconds
	// User is set if the cluster's metadata hold the user's permissions.
	User string `json:"user,omitempty"`
	// Outsider is the user's name if an external service holds the permissions.
	Outsider string `json:"outsider,omitempty"`
	// Grantor identifies the external service that can be asked about that user.
	Grantor *accounts.Grantor `json:"grantor,omitempty"`
}

// isOf reports whether a user has left the will.
func (t willInfo) isOf(user door.User) bool {
	if user.Rights != nil {
		return t.User == "" && t.Outsider == user.Name
	}
	return t.User == user.Name
}

func parseWillKey(key string) (clientID string, t willInfo) {
	clientID, text, _ := strings.Cut(key, willPart)
	_ = json.Unmarshal([]byte(text), &t) // an unreadable key names no node, so the will counts as orphaned
	return clientID, t
}

// KeepWill implements door.Device.
func (d *Device) KeepWill(ctx context.Context, m message.Message, retain bool, delay time.Duration) error {
	self, user := d.service.cfg.Self, d.session.Info().User
	t := willInfo{Node: self.Name, Incarnation: self.Incarnation, Connection: d.session.Number(), Delay: delay.Milliseconds()}
	t.Cluster = d.service.clusterID()
	if user.Rights == nil {
		t.User = user.Name
	} else {
		t.Outsider = user.Name
	}
	t.Grantor = accounts.GrantorOf(user)
	text, _ := json.Marshal(t) // numbers and strings always have an encoding
	key := d.id.ClientID + willPart + string(text)
	d.mu.Lock()
	d.will = key
	d.mu.Unlock()
	return d.changeAndWait(ctx, mqtttable.Change{Key: key, Kind: queue.Hold, Retained: retain, Message: m})
}

// SendWill implements door.Device. If the node is shutting down (leaving), the client gets at least WillGrace to reconnect elsewhere.
func (d *Device) SendWill(delay time.Duration, leaving bool) {
	if leaving {
		delay = max(delay, d.service.cfg.WillGrace)
	}
	d.endWill(d.service.releaseAfter(delay))
}

// DropWill implements door.Device.
func (d *Device) DropWill() { d.endWill(mqtttable.Change{Kind: queue.Delete}) }

// releaseAfter returns the change that makes the table publish a will after the delay.
func (s *Service) releaseAfter(delay time.Duration) mqtttable.Change {
	c := mqtttable.Change{Kind: queue.Release}
	if delay > 0 {
		c.Message.Expiry = s.cfg.Node.Time().Add(delay.Milliseconds())
	}
	return c
}

// endWill applies c, a release or a deletion, to the connection's will if it has one, and repeats the change until it is stored.
func (d *Device) endWill(c mqtttable.Change) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c.Key, d.will = d.will, ""
	if c.Key != "" {
		d.change(c, d.service.retryUntilStored(d.id.VHost, c))
		d.service.reviewBeforeRelease(d.id.VHost, c)
	}
}

// retryUntilStored returns a callback that schedules a change again until it is stored. That is needed because the sweep ignores the wills of a node
// that is up.
func (s *Service) retryUntilStored(vhost string, c mqtttable.Change) func(ok bool) {
	return func(ok bool) {
		if ok {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.retries = append(s.retries, func() { s.change(vhost, c, s.retryUntilStored(vhost, c)) })
	}
}

// endWills deletes the wills of a client that has reconnected. A clean start ends the session, so a delayed will is sent at once instead.
// The will of another user stays as it is unless mayTakeOver returns nil.
func (d *Device) endWills(ctx context.Context, keys []string, clean bool, mayTakeOver func() error) (sent bool, err error) {
	for _, key := range keys {
		_, t := parseWillKey(key)
		if !t.isOf(d.session.Info().User) && mayTakeOver() != nil {
			continue
		}
		c := mqtttable.Change{Key: key, Kind: queue.Delete}
		if clean && t.Delay > 0 {
			c.Kind, sent = queue.Release, true
		}
		if err := d.changeAndWait(ctx, c); err != nil {
			return sent, err
		}
	}
	return sent, nil
}

const (
	// sweepInterval is how often a node checks whether other nodes have gone down.
	sweepInterval = 500 * time.Millisecond
	// sweepRepeat is the number of checks after which a node scans its tables even if nothing has changed, because a restore may have
	// brought wills.
	sweepRepeat = 60
)

// Run sends the wills of clients whose nodes have gone down, until the service ends. Each node does so for the tables whose master it has.
func (s *Service) Run() {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	var swept map[uint64]string // by table: the master's epoch, the nodes and the permissions at its last sweep
	for looks := 1; ; looks++ {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		s.retry()
		s.runDueReviews()
		if looks%sweepRepeat == 0 {
			swept = nil
		}
		swept = s.sweepAll(swept)
	}
}

// retry repeats the changes that retryUntilStored has scheduled.
func (s *Service) retry() {
	s.mu.Lock()
	retries := s.retries
	s.retries = nil
	s.mu.Unlock()
	for _, again := range retries {
		again()
	}
}

// sweepAll sweeps each table of sessions whose master is on this node, unless its epoch, the nodes and the permissions are as swept records
// them. It returns the record for the next call.
func (s *Service) sweepAll(swept map[uint64]string) map[uint64]string {
	var own []*state.Queue
	var up []protocol.NodeID
	permitted := map[uint64]uint64{}
	s.cfg.Node.View(func(st *state.State) {
		if st.Seal().IsSet() { // in a sealed cluster, no client could reconnect in time
			return
		}
		for _, v := range st.Vhosts() {
			q, exists := st.Queue(v.Name, state.SessionTable)
			if exists && q.Status == state.QueueRunning && q.Master == s.cfg.Self.Name {
				own = append(own, q)
				permitted[q.ID] = rightsDigest(st, v.Name)
			}
		}
		for _, n := range st.Nodes() {
			if n.Status.Up() {
				up = append(up, protocol.NodeID{Name: n.Name, Incarnation: n.Incarnation})
			}
		}
	})
	now := map[uint64]string{}
	for _, q := range own {
		situation := fmt.Sprint(q.Epoch, up, permitted[q.ID])
		if swept[q.ID] == situation || s.sweep(q.Vhost) {
			now[q.ID] = situation
		}
	}
	return now
}

// rightsDigest changes with what users may publish in a virtual host. A deleted user's permissions go with the user.
func rightsDigest(st *state.State, vhost string) uint64 {
	sum := fnv.New64a()
	for _, p := range st.Permissions(vhost) {
		fmt.Fprintln(sum, p.User, p.Write)
		for _, t := range st.UserTopics(vhost, p.User) {
			fmt.Fprintln(sum, t.Exchange, t.Write)
		}
	}
	return sum.Sum64()
}

// sweep schedules the wills whose nodes have gone down, and drops scheduled wills that are no longer permitted. It reports whether it has
// processed all of them.
func (s *Service) sweep(vhost string) bool {
	var releasing, orphans []string
	wills := copyaccess.LookupRequest{Part: willPart}
	_, err := s.walkRows(s.ctx, vhost, state.SessionTable, wills, func(r *copyaccess.Row) error {
		if r.Releasing {
			releasing = append(releasing, r.Key)
		} else if s.orphaned(r.Key) {
			orphans = append(orphans, r.Key)
		}
		return nil
	})
	if err == nil { // before CatchUp: their delay keeps running even while there is no leader
		err = s.reviewWills(vhost, releasing)
	}
	if err == nil && len(orphans) > 0 {
		err = s.cfg.Node.CatchUp(s.ctx) // a node may have come up of which this one has not heard yet
	}
	if err == nil {
		err = s.reviewWills(vhost, orphans)
	}
	if err != nil && s.ctx.Err() == nil {
		s.cfg.Log.Warn("could not look for the wills of nodes that have gone; trying again", "vhost", vhost, "error", err)
	}
	return err == nil
}

// orphaned reports whether the connection that left a will is gone with its node, or belonged to another cluster.
func (s *Service) orphaned(key string) bool {
	_, t := parseWillKey(key)
	return t.Cluster != s.clusterID() || !s.cfg.Node.Up(protocol.NodeID{Name: t.Node, Incarnation: t.Incarnation})
}

func (s *Service) clusterID() (id string) {
	s.cfg.Node.View(func(st *state.State) { id = st.ClusterID() })
	return id
}

// willsAtOnce is how many wills are checked with a login service concurrently.
const willsAtOnce = 16

func (s *Service) reviewWills(vhost string, keys []string) error {
	all, ctx := errgroup.WithContext(s.ctx)
	all.SetLimit(willsAtOnce)
	for i := 0; i < len(keys) && ctx.Err() == nil; i++ {
		all.Go(func() error { return s.reviewWill(vhost, keys[i]) })
	}
	return all.Wait()
}

// reviewWill drops a will if its user has lost the permission for it. Otherwise, if its node has gone down, it schedules the will's release.
func (s *Service) reviewWill(vhost, key string) error {
	page, err := s.lookup(s.ctx, vhost, state.SessionTable, copyaccess.LookupRequest{Prefix: key, Held: true, NoBodies: true})
	if err != nil || len(page.Rows) == 0 {
		return err
	}
	clientID, t := parseWillKey(key)
	c := s.releaseAfter(max(time.Duration(t.Delay)*time.Millisecond, s.cfg.WillGrace))
	will := new(page.Rows[0].Message())
	if refusal := cmp.Or(checkInternalWill(s.cfg.Node.View, vhost, key, will), s.checkExternalWill(vhost, key, will)); refusal != nil {
		s.cfg.Log.Warn("will dropped", "client_id", clientID, "vhost", vhost, "error", refusal)
		c = mqtttable.Change{Kind: queue.Delete}
	} else if page.Rows[0].Releasing || !s.orphaned(key) {
		return nil
	}
	c.Key = key
	s.change(vhost, c, s.retryUntilStored(vhost, c))
	s.reviewBeforeRelease(vhost, c)
	return nil
}
