package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// crashesInTurn is a fault of the histories with plain policies, which has unsynchronised mirrors promoted. The nodes
// crash one after the other, and each starts again just before the next one crashes. Synchronisation is so slow
// meanwhile that a mirror still lacks what it has missed when its master crashes.
var crashesInTurn = Fault{"crashes in turn, beginning with", Planned | Operated, func(first *Node, rng *rand.Rand) (mend func()) {
	first.limitSync(100)
	nodes := first.c.Nodes
	from := slices.Index(nodes, first)
	for i := range len(nodes) + rng.IntN(len(nodes)) {
		n := nodes[(from+i)%len(nodes)]
		n.c.Note("crash of " + n.Name())
		restart := ending(oneOf(rng, (*Node).Kill, (*Node).PowerOff))(n, rng)
		time.Sleep(4*time.Second + upTo(rng, 4*time.Second))
		restart()
		time.Sleep(upTo(rng, 3*time.Second))
	}
	return func() { first.limitSync(0) }
}}

// limitSync sets how many bytes a second the synchronisations of each node may send; 0 lifts the limit.
func (n *Node) limitSync(bytesPerSecond int) {
	insist(n, admin.SetGlobalParameter, info.Parameter{Name: admin.SyncThroughput, Value: info.JSON(fmt.Sprint(bytesPerSecond))})
}
