package simulation

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// plot is what is asked of a history. The seed chooses the rest.
type plot struct {
	kind          string
	seed          uint64
	nodes, faults int
	span          time.Duration // the history lasts at least as long, with calm times between its faults
	errands       bool          // for certain; otherwise every eighth seed has them
	sorting       bool          // the same, for every fourth
	altering      bool          // for certain; otherwise every eighth seed has alterations
	undeleting    bool          // the same, for undeletions
	tenant        bool          // for certain; otherwise every fourth seed has one
	limits        int           // how many limits are small; 0: the seed chooses a few
	only          string        // the label of its only route; "": the seed chooses several
}

// author writes the scenario of a plot.
type author struct {
	*Scenario
	rng     *rand.Rand
	faults  []Fault // each seed takes only some of the routes and faults, so that those meet often
	brittle int     // the only node that loses data
	imports int     // how many more may come
}

func (p plot) scenario() *Scenario {
	if sc := (&Scenario{Kind: p.kind, Seed: p.seed}); sc.seedAlone() {
		return sc
	}
	if p.kind == copiesKind {
		return p.copiesScenario()
	}
	if p.kind == scarcityKind {
		return p.scarcityScenario()
	}
	rng := rand.New(rand.NewPCG(p.seed, 1))
	a := author{rng: rng, brittle: 2 + rng.IntN(p.nodes-1), Scenario: &Scenario{
		Kind: p.kind, Seed: p.seed, Nodes: p.nodes, Snapshots: oneOf[uint64](rng, 0, 0, 40),
		Latency: Span(oneOf(rng, 100*time.Microsecond, 300*time.Microsecond, 2*time.Millisecond)),
		Sync:    Span(oneOf(rng, 200*time.Microsecond, time.Millisecond, 8*time.Millisecond)),
	}}
	a.faults = []Fault{oneOf(rng, Faults[:4]...)}
	for range 2 + p.faults/4 {
		a.faults = append(a.faults, oneOf(rng, Faults...))
	}
	if p.kind == adoptionKind {
		a.chooseAdopted()
	} else {
		a.chooseClients(p)
	}
	if p.kind == livenessKind && p.seed%3 == 2 { // two nodes and a witness cannot bear what the storms demand
		a.Witness, a.Routes, p.faults = true, topology.some(rng, 2).labels(), 0
	}
	a.chooseLoad(p)
	if p.kind == harmlessKind {
		return a.Scenario
	}
	for struck := 0; struck < p.faults; {
		storm := a.storm()
		struck += len(storm.Strikes)
		storm.Served = p.kind == adoptionKind || rng.IntN(2) == 0 || struck >= p.faults
		if storm.Served {
			storm.CalmUntil = Span(p.span / time.Duration(p.faults) * time.Duration(struck))
		}
		a.Storms = append(a.Storms, storm)
	}
	return a.Scenario
}

func (a *author) chooseClients(p plot) {
	a.Routes = topology.some(a.rng, 3).labels()
	importing := false
	switch {
	case p.only != "":
		a.Routes, importing = []string{p.only}, p.only == importsRoute
	case p.kind == livenessKind:
		a.Routes = append(a.Routes[:1], newer.some(a.rng, 1).labels()...)
	case p.kind == harmlessKind:
		a.Routes = append(topology.with(&spoken).some(a.rng, 1).labels(), newer.some(a.rng, 1).labels()...)
	case p.seed%4 == 0:
		a.Older = true
	case p.seed%4 == 2:
		a.Routes, importing = append(a.Routes, newer.some(a.rng, 1).labels()...), true
	default:
		a.Routes = slices.Concat(a.Routes[:2], newer.some(a.rng, 1).labels(), bridged.some(a.rng, 1).labels())
	}
	if importing {
		a.imports = mostImports
	}
	if p.kind == queuesKind {
		a.Bystanders, a.Errands = allBystanders(), p.errands || p.only == "" && p.seed%8 == 7
		a.Tenant = p.tenant || p.only == "" && p.seed%4 == 1
		a.Altering = p.altering || (p.only == "" && p.seed%8 == 3)
		a.Undeleting = p.undeleting || (p.only == "" && p.seed%8 == 5)
		a.Sorting = p.sorting || p.only == "" && p.seed%4 == 2
	}
	if a.needsFar() {
		a.FarNodes, a.faults = 1, append(a.faults, farFault)
	}
}

// chooseLoad adds ordinary clients, small limits and planned moves. The histories of one feature or of adoptions have none.
func (a *author) chooseLoad(p plot) {
	everyQueue := p.kind == queuesKind || p.kind == livenessKind || p.kind == harmlessKind
	if !everyQueue || p.only != "" {
		return
	}
	rng := rand.New(rand.NewPCG(p.seed, 5))
	a.Ordinary, a.Moves = true, !a.Witness
	if p.kind != queuesKind { // the others demand times, and a small window is slow
		return
	}
	a.Limits = chooseLimits(rng, cmp.Or(p.limits, 3+rng.IntN(8)))
	if rng.IntN(3) == 0 {
		a.Routes = append(a.Routes, automatic.labels()...)
	}
	a.Plain = rng.IntN(3) > 0
	if a.Plain {
		a.faults = append(a.faults, crashesInTurn, crashesInTurn)
	}
}

// chooseAdopted chooses what moves: plain, fanned out, rejected and transactional messages, and a quorum queue.
func (a *author) chooseAdopted() {
	movable := everyRoute().labelled([]string{"single", "both", "rejecting", "ledger", importsRoute})
	a.Routes, a.FarNodes = movable.some(a.rng, 2).labels(), oneOf(a.rng, 1, 3)
	alarming := func(f Fault) bool { return f.Traits&Alarming != 0 } // they do not block clients that pass through
	a.faults = append(slices.DeleteFunc(a.faults, alarming), farFault, farFault)
}

// seed is short, for those who read the scenario.
func (a *author) seed() uint64 { return a.rng.Uint64N(1_000_000) }

func (a *author) storm() Storm {
	rng := a.rng
	lasts := upTo(rng, oneOf(rng, time.Second/10, 4*time.Second, 4*time.Second, 12*time.Second))
	if rng.IntN(30) == 0 {
		lasts += 65 * time.Second // proposals time out, mirrors are replaced, queues stop waiting for their last master
	}
	storm := Storm{Seed: a.seed(), Lasts: Span(lasts.Round(time.Millisecond))}
	if a.Older {
		storm.Upgrades = 1 + rng.IntN(3)
	}
	for first := true; first || rng.IntN(5) < 2; first = false {
		f := oneOf(rng, a.faults...)
		if f.Traits&(Destructive|Planned) != 0 && !first {
			continue
		}
		s := Strike{Fault: f.Name, Node: 1 + rng.IntN(a.Nodes), Seed: a.seed()}
		s.Borne = first && f.Traits&Bearable != 0 && rng.IntN(5) == 0
		s.Blocks = first && f.Traits&Alarming != 0 && rng.IntN(2) == 0
		if f.Traits&Destructive != 0 {
			s.Node = a.brittle
		}
		if !s.needsWholeCluster() {
			s.Operator, s.Import = rng.IntN(2) == 0, a.imports > 0 && rng.IntN(2) == 0
		}
		if s.Import {
			a.imports--
		}
		storm.Strikes = append(storm.Strikes, s)
	}
	return storm
}

// copiesScenario has a single place for synchronisations in most seeds, and batches so small that faults meet them.
func (p plot) copiesScenario() *Scenario {
	rng := rand.New(rand.NewPCG(p.seed, 6))
	limits := map[string]int{"Mirror.BatchBytes": oneOf(rng, 1, 500), "Mirror.AheadBatches": oneOf(rng, 1, 2)}
	if small := oneOf(rng, 1, 2000, 0); small > 0 {
		limits["Mirror.SmallTransferBytes"], limits["Mirror.LargeTransfers"] = small, 1
	}
	return &Scenario{
		Kind: p.kind, Seed: p.seed, Nodes: p.nodes, Limits: limits, Episodes: p.faults, Plain: p.seed%2 == 0,
		Latency: Span(oneOf(rng, time.Millisecond, 5*time.Millisecond)), Sync: Span(oneOf(rng, time.Millisecond, 8*time.Millisecond)),
	}
}

// scarcityScenario has a witness in every other seed of three nodes, so that quorum queues lose their majority with one node.
func (p plot) scarcityScenario() *Scenario {
	rng := rand.New(rand.NewPCG(p.seed, 7))
	return &Scenario{
		Kind: p.kind, Seed: p.seed, Nodes: p.nodes, Episodes: p.faults, Witness: p.nodes == 3 && p.seed%2 == 1, Undeleting: p.undeleting,
		Latency: Span(oneOf(rng, 200*time.Microsecond, 2*time.Millisecond)), Sync: Span(oneOf(rng, time.Millisecond, 8*time.Millisecond)),
	}
}
