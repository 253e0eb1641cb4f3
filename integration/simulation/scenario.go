package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// The kinds of scenarios.
const (
	queuesKind   = "queues"   // clients of queues, exchanges and bridges
	devicesKind  = "devices"  // MQTT's devices beside those
	livenessKind = "liveness" // the same clients; after the storms, the links outside one majority stay broken
	harmlessKind = "harmless" // the same clients, under conditions to which the cluster must not react
	adoptionKind = "adoption" // a virtual host moves to and from the far cluster
	copiesKind   = "copies"   // synchronisations, policies and damaged disks in episodes, all of which the seed chooses
	scarcityKind = "scarcity" // clients exhaust a small watermark and small disks in episodes, all of which the seed chooses
	outcomesKind = "outcomes" // the same load with and without planned moves, which the seed chooses
	sharingKind  = "sharing"  // senders of mixed sizes share narrow links, all of which the seed chooses
	effectsKind  = "effects"  // an operator makes random changes, whose losses must be named beforehand; the seed chooses all
	removalsKind = "removals" // messages are removed, searched, replayed and forgotten through faults, all of which the seed chooses
	groupsKind   = "groups"   // workers consume queues with ordered and with fair groups through faults, all of which the seed chooses
	workersKind  = "workers"  // fast consumers and chains of workers under confirm-when: stored-or-consumed, all of which the seed chooses
	restoreKind  = "restore"  // a backup is restored under crashes, all of which the seed chooses
)

// Scenario is the script of a history. Its parts have seeds of their own, so each stays what it is when others are
// taken away. It is stored as JSON.
type Scenario struct {
	Kind     string
	Seed     uint64 // of the clients, the network and the disks
	Schedule uint64 `json:",omitempty"` // another number gives the goroutines another order

	Nodes     int    `json:",omitempty"`
	FarNodes  int    `json:",omitempty"`
	Latency   Span   `json:",omitempty"`
	Sync      Span   `json:",omitempty"`
	Snapshots uint64 `json:",omitempty"` // after how many entries of the metadata
	Older     bool   `json:",omitempty"` // the nodes begin with an older version
	Witness   bool   `json:",omitempty"` // the last node is one
	Plain     bool   `json:",omitempty"` // the queues have only the policies plainAll and plainTwo

	// Limits are those that are made small, by their names in smallLimits.
	Limits map[string]int `json:",omitempty"`

	Ordinary   bool     `json:",omitempty"` // the clients have the habits in habits.go
	Moves      bool     `json:",omitempty"` // in the end, masters are moved under clients that must notice nothing (moves.go)
	Episodes   int      `json:",omitempty"` // of a history of copies or of scarcity
	Routes     []string `json:",omitempty"` // each has a publisher, and its queues have consumers
	Bystanders []string `json:",omitempty"`
	Errands    bool     `json:",omitempty"` // an operator sets up shovels and links, changes them, and removes them
	Tenant     bool     `json:",omitempty"` // floods up to its quota, and has its queue paused
	Sorting    bool     `json:",omitempty"` // an operator moves and deletes messages by selection
	Altering   bool     `json:",omitempty"` // an operator alters a queue while clients use it
	Undeleting bool     `json:",omitempty"` // an operator deletes and undeletes queues and virtual hosts
	Storms     []Storm  `json:",omitempty"`
}

// Storm is a time in which faults overlap. In its end all of them are mended.
type Storm struct {
	Seed      uint64
	Strikes   []Strike
	Lasts     Span // after its last fault has come
	Upgrades  int  `json:",omitempty"` // of older nodes, afterwards
	Served    bool `json:",omitempty"` // the next storm waits until all publishers are served
	CalmUntil Span `json:",omitempty"` // and until the history is so old
}

// Strike is one fault of one node.
type Strike struct {
	Fault    string
	Node     int // from 1
	Seed     uint64
	Borne    bool `json:",omitempty"` // publishers must be served while it lasts
	Blocks   bool `json:",omitempty"` // publishers must be blocked while it lasts
	Operator bool `json:",omitempty"` // an operator changes the policy or moves masters just before
	Import   bool `json:",omitempty"` // definitions are imported just before
}

// Span is a duration that JSON has as text, such as "1.5s".
type Span time.Duration

// MarshalText implements encoding.TextMarshaler.
func (s Span) MarshalText() ([]byte, error) { return []byte(time.Duration(s).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Span) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	*s = Span(d)
	return err
}

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 4)) }

func everyRoute() *Topology {
	return topology.with(&newer).with(&bridged).with(&spoken).with(&linked).with(&automatic)
}

// fault is the zero value if there is none of that name.
func (s Strike) fault() Fault {
	for _, f := range append(slices.Clip(Faults), farFault, crashesInTurn) {
		if f.Name == s.Fault {
			return f
		}
	}
	return Fault{}
}

// needsWholeCluster says whether the fault waits until every queue has all its copies, and no operator is at work.
func (s Strike) needsWholeCluster() bool {
	return s.Borne || s.Blocks || s.fault().Traits&(Destructive|Planned) != 0
}

func (sc *Scenario) strikes() (all []Strike) {
	for _, storm := range sc.Storms {
		all = append(all, storm.Strikes...)
	}
	return all
}

func (sc *Scenario) has(traits Traits) bool {
	return slices.ContainsFunc(sc.strikes(), func(s Strike) bool { return s.fault().Traits&traits != 0 })
}

// takesKeptCopies says whether a fault fills or destroys a disk, which may take the copies of deleted queues with it.
func (sc *Scenario) takesKeptCopies() bool {
	return sc.has(Destructive) || slices.ContainsFunc(sc.strikes(), func(s Strike) bool { return s.Fault == fullDisk })
}

func (sc *Scenario) text() []byte {
	text, _ := json.MarshalIndent(sc, "", "  ") // its types always can
	return append(text, '\n')
}

func (sc *Scenario) clone() *Scenario {
	c := *sc
	c.Limits = maps.Clone(sc.Limits)
	c.Routes, c.Bystanders, c.Storms = slices.Clone(sc.Routes), slices.Clone(sc.Bystanders), slices.Clone(sc.Storms)
	for i := range c.Storms {
		c.Storms[i].Strikes = slices.Clone(c.Storms[i].Strikes)
	}
	return &c
}

func parseScenario(text []byte) (*Scenario, error) {
	sc, decoder := new(Scenario), json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(sc); err != nil {
		return nil, fmt.Errorf("read a scenario: %w", err)
	}
	return sc, sc.check()
}

// check says why a scenario cannot be played.
func (sc *Scenario) check() error {
	unknown := func(what string, names, known []string) error {
		for _, name := range names {
			if !slices.Contains(known, name) {
				return fmt.Errorf("%q is no %s; there are %q", name, what, known)
			}
		}
		return nil
	}
	var faults, struck []string
	for _, f := range Faults {
		faults = append(faults, f.Name)
	}
	for _, s := range sc.strikes() {
		struck = append(struck, s.Fault)
		if s.Node < 1 || s.Node > sc.Nodes {
			return fmt.Errorf("the fault %q names node %d of %d", s.Fault, s.Node, sc.Nodes)
		}
	}
	err := errors.Join(
		unknown("kind", []string{sc.Kind}, []string{queuesKind, devicesKind, livenessKind, harmlessKind, adoptionKind, copiesKind, restoreKind,
			scarcityKind, outcomesKind, sharingKind, workersKind, removalsKind, effectsKind, groupsKind}),
		unknown("route", sc.Routes, everyRoute().labels()), unknown("bystander", sc.Bystanders, allBystanders()),
		unknown("limit", slices.Collect(maps.Keys(sc.Limits)), smallLimitNames()),
		unknown("fault", struck, append(faults, farFault.Name, crashesInTurn.Name)))
	switch {
	case err != nil || sc.seedAlone():
		return err
	case (sc.Kind == copiesKind || sc.Kind == scarcityKind) && sc.Nodes >= 3:
		return nil
	case sc.Nodes < 3 || len(sc.Routes) == 0:
		return errors.New("a scenario needs three nodes or more, and a route")
	case sc.FarNodes == 0 && sc.needsFar():
		return errors.New("the scenario needs FarNodes")
	}
	return nil
}

// seedAlone reports whether the scenario has nothing but its kind and its seed.
func (sc *Scenario) seedAlone() bool {
	return slices.Contains([]string{restoreKind, outcomesKind, sharingKind, workersKind, removalsKind, effectsKind, groupsKind}, sc.Kind)
}

func (sc *Scenario) needsFar() bool {
	far := func(s Strike) bool { return s.Fault == farFault.Name }
	return sc.Kind == adoptionKind || sc.Errands || everyRoute().labelled(sc.Routes).needsFar() || slices.ContainsFunc(sc.strikes(), far)
}

// cast says in words who takes part.
func (sc *Scenario) cast() string {
	if sc.Kind == restoreKind {
		return "A random cluster is backed up, and restored while the tool and nodes crash."
	}
	if sc.Kind == workersKind {
		return "Fast consumers and chains of workers use queues that confirm consumed messages ahead of the disks."
	}
	if sc.Kind == effectsKind {
		return "An operator changes a topology with backlogs through every interface."
	}
	if sc.Kind == groupsKind {
		return "Workers consume queues with ordered and with fair groups."
	}
	if sc.Kind == removalsKind {
		return "Three nodes remove messages, and an operator searches, replays and forgets them."
	}
	if sc.seedAlone() {
		return "Three nodes serve one queue under a load that the first note describes."
	}
	if sc.Kind == copiesKind {
		return fmt.Sprintf("The copies on %d nodes go through %d episodes. These limits are small: %v.", sc.Nodes, sc.Episodes, sc.Limits)
	}
	if sc.Kind == scarcityKind {
		return fmt.Sprintf("%d nodes with little memory and small disks go through %d episodes.", sc.Nodes, sc.Episodes)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d nodes are %v apart, and their disks sync in %v.", sc.Nodes, time.Duration(sc.Latency), time.Duration(sc.Sync))
	if sc.Older {
		b.WriteString(" They begin with an older version.")
	}
	if sc.Plain {
		b.WriteString(" Their policies are plain.")
	}
	if sc.FarNodes > 0 {
		fmt.Fprintf(&b, " A far cluster has %d.", sc.FarNodes)
	}
	fmt.Fprintf(&b, "\nThe scenario is of the kind %q. Clients use the routes %q.", sc.Kind, sc.Routes)
	if len(sc.Bystanders) > 0 {
		fmt.Fprintf(&b, " Beside them work %q.", sc.Bystanders)
	}
	if len(sc.Limits) > 0 {
		fmt.Fprintf(&b, " These limits are small: %v.", sc.Limits)
	}
	if sc.Moves {
		b.WriteString(" In the end, masters are moved under load.")
	}
	if sc.Errands {
		b.WriteString(" An operator runs errands with shovels and links.")
	}
	if sc.Tenant {
		b.WriteString(" A tenant floods up to its quota, and has its queue paused.")
	}
	if sc.Altering {
		b.WriteString(" An operator alters a queue.")
	}
	if sc.Undeleting {
		b.WriteString(" An operator deletes and undeletes queues.")
	}
	if sc.Sorting {
		b.WriteString(" An operator moves and deletes messages.")
	}
	fmt.Fprintf(&b, "\nFaults: %d.", len(sc.strikes()))
	return b.String()
}

// recovery is how soon every publisher must be served again. It includes 15 s in which a client notices that its node is gone, and the
// pauses of TCP after a cut.
const recovery = time.Minute
