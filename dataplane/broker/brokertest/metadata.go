package brokertest

import (
	"context"
	"sync"
	"testing"

	"warren/metadata/base/rwlock"
	"warren/metadata/state"
)

// Self is the name of the node under test, which runs in its first incarnation.
const Self = "rabbit@a"

// Metadata is the in-memory metadata of a test cluster. It applies commands at once, in the order in which they come, without Raft. All
// methods may be called from any goroutine.
type Metadata struct {
	t testing.TB

	applying  sync.Mutex // serialises the commands; taken before mu
	followers []func(index uint64, changes []state.Change)
	refuse    func(state.Command) error

	mu    rwlock.Mutex
	state *state.State
	index uint64
}

// NewMetadata makes a cluster in which Self and the other nodes are up. It has the virtual host / with RabbitMQ's exchanges, and the
// user guest.
func NewMetadata(t testing.TB, others ...string) *Metadata {
	m := &Metadata{t: t, state: state.New()}
	m.Must(&state.InitCluster{ID: "id", Name: "test", User: "guest", PasswordHash: state.HashPassword([4]byte{1}, "guest"), Features: state.SupportedFeatures()})
	for _, node := range append([]string{Self}, others...) {
		m.Must(&state.NodeUp{Node: node, Incarnation: 1, Versions: state.Versions{Features: state.SupportedFeatures()}})
	}
	return m
}

// Follow calls f with the changes of each command from now on, in their order.
func (m *Metadata) Follow(f func(index uint64, changes []state.Change)) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.followers = append(m.followers, f)
}

// Fail injects failures: Propose returns f's error for a command, unless that is nil. A nil f ends the injection.
func (m *Metadata) Fail(f func(state.Command) error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.refuse = f
}

// View reads the state.
func (m *Metadata) View(f func(*state.State)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.state)
}

// Applied is the index of the newest command.
func (m *Metadata) Applied() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index
}

// CatchUp returns at once: these metadata are never behind.
func (m *Metadata) CatchUp(context.Context) error { return nil }

// CreationIndex returns the index of the newest command, whatever the route.
func (m *Metadata) CreationIndex(state.Route) uint64 { return m.Applied() }

// RightsChanged returns the index of the newest command, as if every command revoked a permission.
func (m *Metadata) RightsChanged() uint64 { return m.Applied() }

// Refresh returns at once, as CatchUp does.
func (m *Metadata) Refresh(context.Context) error { return nil }

// HasReadLease is false, so that Refresh is called.
func (m *Metadata) HasReadLease() bool { return false }

// Propose executes a command. The error is a *state.Error if it was refused.
func (m *Metadata) Propose(_ context.Context, cmd state.Command) (state.Result, error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.refuse != nil {
		if err := m.refuse(cmd); err != nil {
			return state.Result{}, err
		}
	}
	if p := state.BeginPreparation(cmd, m.state); p != nil {
		var err error
		if cmd, err = p.Complete(func() error { return nil }); err != nil {
			return state.Result{}, err
		}
	}
	data, err := state.Encode(cmd, state.Request{})
	if err != nil {
		return state.Result{}, err
	}
	m.mu.Lock()
	m.index++
	r, changes := m.state.Apply(m.index, data)
	m.mu.Unlock()
	for _, f := range m.followers {
		f(m.index, changes)
	}
	return r, r.Refusal()
}

// Must executes a command, and fails the test if it is refused.
func (m *Metadata) Must(cmd state.Command) state.Result {
	m.t.Helper()
	r, err := m.Propose(context.Background(), cmd)
	if err != nil {
		m.t.Fatalf("%T: %v", cmd, err)
	}
	return r
}
