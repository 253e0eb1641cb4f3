package state

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"warren/metadata/base/clock"
)

// A snapshot is one version byte and a msgpack map of sorted lists: the same state gives the same bytes on every node.
// Unknown fields are skipped, so that an older version reads what a newer one wrote as long as no feature flag that changes the
// format is enabled (upgrades.md). testdata/v1 holds files that every later version must read.
const snapshotFormat = 1

type snapshot struct {
	Index       uint64        `msgpack:"i"`
	ClusterID   string        `msgpack:"id"`
	ClusterName string        `msgpack:"n"`
	Nodes       []*Node       `msgpack:"nodes"`
	Vhosts      []*Vhost      `msgpack:"vhosts"`
	Users       []*User       `msgpack:"users"`
	Permissions []*Permission `msgpack:"permissions"`
	Exchanges   []*Exchange   `msgpack:"exchanges"`
	Bindings    []*Binding    `msgpack:"bindings"`
	Policies    []*Policy     `msgpack:"policies"`
	Operators   []*Policy     `msgpack:"operators"` // the operator policies
	Queues      []*Queue      `msgpack:"queues"`
	Sessions    []session     `msgpack:"sessions"` // results of requests, kept for their retries
	// The fields below are omitted when empty, which gives the bytes that an older version wrote.
	Topics      []*TopicPermission `msgpack:"topics,omitempty"`
	VhostLimits []*Limits          `msgpack:"vhost_limits,omitempty"`
	UserLimits  []*Limits          `msgpack:"user_limits,omitempty"`
	Globals     []*Global          `msgpack:"globals,omitempty"`
	Features    []string           `msgpack:"features,omitempty"`
	Parameters  []*Parameter       `msgpack:"parameters,omitempty"`
	LastQueue   uint64             `msgpack:"last_queue,omitempty"` // newest queue ID that is not a Raft index
	Forgotten   uint64             `msgpack:"forgotten,omitempty"`  // see ForgottenIncarnation
	Replays     []*replay          `msgpack:"replays,omitempty"`    // bindings that are still owed their history
	Expired     []uint64           `msgpack:"expired,omitempty"`    // see ExpiredQueues
	Calendar    clock.Calendar     `msgpack:"calendar,omitempty"`
	Tombstones  []*Tombstone       `msgpack:"tombstones,omitempty"`
	Destroyed   []uint64           `msgpack:"destroyed,omitempty"` // see DestroyedQueues
	Erasures    []Erasure          `msgpack:"erasures,omitempty"`
	Finished    []uint64           `msgpack:"finished,omitempty"` // see noteFinished
	FinalPurges []FinalPurge       `msgpack:"final_purges,omitempty"`
}

// Image is the content of a state at one index. Taking it is cheap (the records are shared), and it may be encoded while
// Apply goes on.
type Image struct{ snap snapshot }

// Image takes an image of the state.
func (s *State) Image() *Image {
	im := &Image{snapshot{Index: s.index, ClusterID: s.clusterID, ClusterName: s.clusterName,
		Nodes: tableAll(&s.nodes), Vhosts: largeAll(&s.vhosts), Users: largeAll(&s.users), Permissions: largeAll(&s.permissions),
		Exchanges: largeAll(&s.exchanges), Bindings: largeAll(&s.bindings), Policies: tableAll(&s.policies), Operators: tableAll(&s.operatorPolicies),
		Queues: largeAll(&s.queues), Topics: tableAll(&s.topicPermissions), VhostLimits: tableAll(&s.vhostLimits), UserLimits: tableAll(&s.userLimits),
		Globals: tableAll(&s.globals), Parameters: tableAll(&s.parameters), Features: s.Features(), LastQueue: s.lastQueue, Forgotten: s.forgotten}}
	im.snap.Replays, im.snap.Expired, im.snap.Erasures = tableAll(&s.replays), s.ExpiredQueues(), s.Erasures(0)
	im.snap.Calendar, im.snap.Tombstones, im.snap.Destroyed = s.calendar, s.Tombstones(), s.DestroyedQueues()
	im.snap.Finished, im.snap.FinalPurges = slices.Clip(s.finished), s.FinalPurges()
	for _, se := range s.sessions.vals {
		c := *se
		c.Done = append([]answer(nil), se.Done...)
		im.snap.Sessions = append(im.snap.Sessions, c)
	}
	return im
}

// WithClusterID gives the image another cluster ID (raftstore.Recover).
func (im *Image) WithClusterID(id string) *Image {
	im.snap.ClusterID = id
	return im
}

// MarkRecovered sets Queue.Recovered on all of the image's queues, because they may lack messages after the cluster's recovery
// (raftstore.Recover).
func (im *Image) MarkRecovered() *Image {
	queues := make([]*Queue, len(im.snap.Queues))
	for i, q := range im.snap.Queues {
		queues[i] = q.clone()
		queues[i].Recovered = true
	}
	im.snap.Queues = queues
	return im
}

// Encode is the snapshot's bytes.
func (im *Image) Encode() ([]byte, error) {
	b := bytes.NewBuffer([]byte{snapshotFormat})
	if err := newEncoder(b).Encode(&im.snap); err != nil {
		return nil, fmt.Errorf("encode snapshot at %d: %w", im.snap.Index, err)
	}
	return b.Bytes(), nil
}

// Load builds the state from a snapshot's bytes.
func Load(data []byte) (*State, error) {
	if len(data) == 0 || data[0] != snapshotFormat {
		return nil, fmt.Errorf("load snapshot: not format %d (%d bytes)", snapshotFormat, len(data))
	}
	var snap snapshot
	if err := msgpack.NewDecoder(bytes.NewReader(data[1:])).Decode(&snap); err != nil {
		return nil, fmt.Errorf("load snapshot: %w", err)
	}
	return snap.state(), nil
}

// State returns a new state with the image's content. Commands may be tried on it without changing the state from which the image was
// taken.
func (im *Image) State() *State { return im.snap.state() }

// state builds a State, with its derived indexes and counts, from the lists of a snapshot. The records are shared.
func (snap *snapshot) state() *State {
	s := New()
	s.index, s.clusterID, s.clusterName = snap.Index, snap.ClusterID, snap.ClusterName
	for _, n := range snap.Nodes {
		tablePut(&s.nodes, n.Name, n)
	}
	for _, v := range snap.Vhosts {
		s.storeNewVhost(v)
	}
	for _, u := range snap.Users {
		largePut(&s.users, u.Name, u)
	}
	for _, p := range snap.Permissions {
		largePut(&s.permissions, key(p.Vhost, p.User), p)
	}
	for _, x := range snap.Exchanges {
		largePut(&s.exchanges, key(x.Vhost, x.Name), x)
	}
	for _, b := range snap.Bindings {
		largePut(&s.bindings, bindingKey(b), b)
		largePut(&s.bindingsTo, bindingToKey(b), b)
	}
	for _, r := range snap.Replays {
		tablePut(&s.replays, bindingKey(&r.Binding), r)
	}
	for _, p := range snap.Policies {
		tablePut(&s.policies, key(p.Vhost, p.Name), p)
	}
	for _, p := range snap.Operators {
		tablePut(&s.operatorPolicies, key(p.Vhost, p.Name), p)
	}
	for _, q := range snap.Queues {
		largePut(&s.queues, q.ID, q)
		largePut(&s.queueNames, key(q.Vhost, q.Name), q.ID)
		s.count(q, +1)
	}
	for _, se := range snap.Sessions {
		tablePut(&s.sessions, se.ID, &se)
	}
	s.loadOptionalParts(snap)
	return s
}

// loadOptionalParts loads the parts of a snapshot that the first version did not have, such as feature flags, limits and parameters.
func (s *State) loadOptionalParts(snap *snapshot) {
	s.features, s.lastQueue, s.forgotten = snap.Features, snap.LastQueue, snap.Forgotten
	s.expired, s.destroyed, s.calendar = slices.Clip(snap.Expired), slices.Clip(snap.Destroyed), snap.Calendar
	s.erasures = slices.Clip(snap.Erasures)
	s.finished, s.finalPurges = slices.Clip(snap.Finished), slices.Clip(snap.FinalPurges)
	for _, t := range snap.Tombstones {
		s.putTombstone(t)
	}
	for _, p := range snap.Topics {
		tablePut(&s.topicPermissions, key(p.Vhost, p.User, p.Exchange), p)
	}
	for _, l := range snap.VhostLimits {
		tablePut(&s.vhostLimits, l.Owner, l)
	}
	for _, l := range snap.UserLimits {
		tablePut(&s.userLimits, l.Owner, l)
	}
	for _, g := range snap.Globals {
		tablePut(&s.globals, g.Name, g)
	}
	for _, p := range snap.Parameters {
		tablePut(&s.parameters, key(p.Vhost, p.Component, p.Name), p)
	}
}
