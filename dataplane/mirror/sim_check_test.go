package mirror

import (
	"encoding/binary"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"warren/dataplane/storage/backingqueue"
)

// truth is what the clients know; the checks are against it.
type truth struct {
	lastID    uint64
	channels  uint64
	published map[uint64]pubKey
	confirmed map[uint64]uint64      // id → index of the metadata at that time
	acked     map[uint64]incarnation // id → whose consumer acknowledged it
	refused   map[uint64]bool
	lastLossy uint64            // ids up to it may come back, and transient ones may be lost
	lastStale uint64            // ids up to it may come back, because the queue has continued from its reserve
	placed    map[uint64]uint64 // id → the epoch that stored it last
	promised  map[uint64]bool   // ids that a master has called confirmable, whether or not their publishers have heard it
	ruined    map[uint64]bool   // ids that a disk has lost, perhaps as the only one
	owed      map[uint64]bool   // ids that a copy has quarantined, for its node to give them back
	taken     map[transition]int
	lostTrans uint64 // transient ids up to it may be lost
	server    uint64 // the highest epoch that served
	truthCounts
}

type pubKey struct {
	origin     backingqueue.OriginID
	number     uint64
	persistent bool
}

type truthCounts struct {
	Confirmed, Acked, Promoted, Lossy, Recovered, Moves, Repeats, Refused, Vouched, Contested, Stuck int
	Synced, Copied, Gone, Cancelled, Interrupted, Aside, Damaged, Found, Counted, Partial            int
}

func (c *truthCounts) add(o truthCounts) {
	a, b := reflect.ValueOf(c).Elem(), reflect.ValueOf(o)
	for i := range a.NumField() {
		a.Field(i).SetInt(a.Field(i).Int() + b.Field(i).Int())
	}
}

// unreached names the counts that are zero, and should not be.
func (c truthCounts) unreached() (names []string) {
	v := reflect.ValueOf(c)
	for i := range v.NumField() {
		if name := v.Type().Field(i).Name; v.Field(i).Int() == 0 && name != "Stuck" {
			names = append(names, name)
		}
	}
	return names
}

func newTruth() truth {
	return truth{
		published: map[uint64]pubKey{}, confirmed: map[uint64]uint64{}, acked: map[uint64]incarnation{},
		refused: map[uint64]bool{}, placed: map[uint64]uint64{}, promised: map[uint64]bool{}, ruined: map[uint64]bool{},
		owed: map[uint64]bool{}, taken: map[transition]int{},
	}
}

// encodeID makes a body. It names the epoch that stores it, since a repeat may be stored again under a later one.
func encodeID(id, epoch uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 64), id), epoch)[:64]
}

func decodeEpoch(b []byte) uint64 { return binary.BigEndian.Uint64(b[8:]) }
func decodeID(b []byte) uint64    { return binary.BigEndian.Uint64(b) }

func (s *sim) lossy(uint64) { s.Lossy++; s.lastLossy = s.lastID }
func (s *sim) recovered()   { s.lostTrans = s.lastID }

func (s *sim) confirm(id uint64) {
	s.tracef("id %d is confirmed", id)
	s.Confirmed++
	if s.refused[id] {
		s.fail("id %d was refused and is confirmed", id)
	}
	s.confirmed[id] = s.rec().index
}

// nacked: the client was told so. What was refused is not stored, nor will it be.
func (s *sim) nacked(id uint64, refused bool) {
	s.tracef("id %d is nacked, refused %v", id, refused)
	if refused {
		s.refused[id] = true
	}
}

func (s *sim) acknowledge(id uint64, n *simNode) {
	s.tracef("id %d is acknowledged at %s", id, n.name)
	s.Acked++
	s.acked[id] = incarnation{n.id, n.inc}
}

// delivered: what was acknowledged does not come back while the node that acknowledged lives (mirroring.md).
func (s *sim) delivered(id uint64, to *simNode) {
	s.tracef("id %d is delivered to %s", id, to.name)
	if s.refused[id] {
		s.fail("id %d was refused and is delivered", id)
	}
	if a, ok := s.acked[id]; ok && id > max(s.lastLossy, s.lastStale) && s.nodes[a.node].alive && s.rec().ups[a.node] == a.inc {
		s.fail("id %d was acknowledged and is delivered again", id)
	}
}

// served: never two masters at work.
func (s *sim) served(n *simNode, epoch uint64) {
	if epoch < s.server {
		s.fail("%s serves under epoch %d after epoch %d did", n.name, epoch, s.server)
	}
	s.server = epoch
}

// content is what a copy holds: position, origin, number and message, and the tables beside it.
func (r *Replica) content() string {
	var b []byte
	for seq, ok := r.q.Next(0); ok; seq, ok = r.q.Next(seq + 1) {
		e, _, _ := r.q.Get(seq)
		b = fmt.Appendf(b, "%d=%d:%d:%d(%d) ", seq, e.Ref, e.Number, decodeID(e.Message.Body), r.meta.epochOf(seq))
	}
	b = fmt.Appendf(b, "next %d origins", r.next)
	stored, _ := r.records().read()
	for _, o := range stored.origins {
		b = fmt.Appendf(b, " %v", o)
		if m := r.origin.byRef[o.Ref]; m == nil || m.Origin != o {
			b = fmt.Appendf(b, " (in memory %+v)", m)
		}
	}
	return string(fmt.Appendf(b, " losses %v refused %v", r.meta.losses, r.meta.refused))
}

// checkRest is asked when nothing is under way.
func (s *sim) checkRest() {
	r := s.rec()
	if r.status != Running {
		s.Stuck++
		if !s.mode.whenSync && len(r.lastSync) > 0 {
			s.fail("the queue is down at rest: %+v", *r)
		}
		return
	}
	master := s.nodes[r.master].rep
	if master == nil || master.Role() != Master {
		s.fail("no acting master at rest")
		return
	}
	want := master.content()
	for _, m := range r.members {
		rep := s.nodes[m.node].rep
		if j, ok := master.joiners[s.gmMember(m)]; m.up && !m.synced && !(ok && (j.cancelled || j.declined && !r.auto)) {
			s.fail("n%d is up and not synchronised at rest: %+v", m.node, j)
		}
		if m.up && m.synced && rep.content() != want {
			s.fail("synchronised n%d differs from the master n%d:\n%s\n%s", m.node, r.master, rep.content(), want)
		}
	}
	s.checkContent(master)
	s.checkCount(s.nodes[r.master])
	for _, n := range s.nodes {
		if n.channel != nil && len(n.channel.kept) > 0 {
			s.fail("%s still keeps publishes: %+v", n.name, n.channel.kept)
		}
		if n.group != nil && !n.group.Idle() {
			s.fail("%s: the ring is not idle: %+v", n.name, n.group.Stats())
		}
	}
}

// checkContent: nothing confirmed is lost, nothing is there twice, and each origin's messages are in order.
func (s *sim) checkContent(master *Replica) {
	seen := map[uint64]bool{}
	last := map[backingqueue.OriginID]uint64{}
	for seq, ok := master.q.Next(0); ok; seq, ok = master.q.Next(seq + 1) {
		e, _, _ := master.q.Get(seq)
		id := decodeID(e.Message.Body)
		k := s.published[id]
		if seen[id] {
			s.fail("id %d is in the queue twice", id)
		}
		if s.refused[id] {
			s.fail("id %d was refused and is in the queue", id)
		}
		if k.number <= last[k.origin] {
			s.fail("id %d is out of order", id)
		}
		seen[id], last[k.origin] = true, k.number
	}
	for _, m := range s.rec().members {
		if master.joiners[s.gmMember(m)].cancelled { // what this mirror holds comes back with its next synchronisation
			maps.Copy(seen, s.nodes[m.node].rep.ids())
		}
		if !s.rec().mirrored && !m.up { // the real metadata keep a ring for such a holder
			for e := range s.nodes[m.node].store.OnDisk(simQueue) {
				seen[decodeID(e.Message.Body)] = true
			}
		}
	}
	ids := make([]uint64, 0, len(s.confirmed))
	for id := range s.confirmed {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		_, acked := s.acked[id]
		forgotten := !s.published[id].persistent && id <= max(s.lostTrans, s.lastLossy)
		excused := forgotten || s.ruined[id] || s.owed[id]
		if !seen[id] && !acked && !excused {
			s.fail("id %d was confirmed and is lost", id)
		}
	}
}
