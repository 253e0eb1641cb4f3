//go:build ci

package broker

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

// Of two nodes that differ neither has a majority, so the leader leaves the decision to the operator.
func TestMetadataAreComparedEveryTenMinutes(t *testing.T) {
	withComputers(t, 2, "", func(t *testing.T, n []*member) {
		a, b := n[0].recordLog(), n[1].recordLog()
		logged := func(part string) int { return a.count(part) + b.count(part) }
		startAll(n...)
		n[0].View(func(s *state.State) { v, _ := s.Vhost("/"); v.Description = "altered" })
		n[0].do(&state.PutVhost{Name: "other"}) // orders the alteration before the comparison

		const undecided = `level=ERROR msg="metadata differ between the nodes, and no majority agrees`
		time.Sleep(9*time.Minute + 45*time.Second)
		if logged(undecided) > 0 {
			t.Error("the metadata were compared before ten minutes had passed")
		}
		time.Sleep(15 * time.Second)
		if got, healed := logged(undecided), logged("damaged"); got != 1 || healed > 0 {
			t.Errorf("%d errors name the difference and %d lines a damage, want one and none", got, healed)
		}
	})
}

func TestNodeReadsItsMetadataEveryHour(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		time.Sleep(59 * time.Minute)
		n.do(&state.PutVhost{Name: "other"})
		last, err := n.metadata.LastIndex()
		must.Succeed(t, err)
		var entry raft.Log
		must.Succeed(t, n.metadata.GetLog(last, &entry))
		entry.Data = []byte("altered")
		must.Succeed(t, n.metadata.StoreLog(&entry))

		const damaged = "the metadata on disk are damaged"
		time.Sleep(45 * time.Second)
		if log.count(damaged) > 0 {
			t.Error("the damage was found before the hour had passed")
		}
		log.awaitError(t, damaged)
		n.Stop()
		<-n.ended // a node without other members cannot go on
	})
}
