package detector

import (
	"bytes"
	"fmt"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/metadata/base/clock"
)

// maxHeartbeat bounds what is decoded.
const maxHeartbeat = 64 << 10

// heartbeat is the payload between two nodes: a msgpack map, unknown fields are skipped.
type heartbeat struct {
	Incarnation uint64 `msgpack:"i"` // of the sender
	Seq         uint64 `msgpack:"q"` // the sender's count of heartbeats; grants name it
	Leader      string `msgpack:"l"` // whom the sender takes for the Raft leader and reaches, "" for none
	Term        uint64 `msgpack:"t"`
	Applied     uint64 `msgpack:"a"` // newest metadata command applied at the sender
	// Grant: the sender will not act as master of a queue whose master the receiver's incarnation Holder is. Answers is the Seq
	// of the receiver's heartbeat that it answers. Holder 0: no grant.
	Holder  uint64 `msgpack:"h"`
	Answers uint64 `msgpack:"w"`
	// Heard is the Seq of the receiver's newest heartbeat that the sender has heard, of its incarnation HeardOf. 0: none yet, or the
	// sender is of a version that does not say.
	HeardOf uint64 `msgpack:"o"`
	Heard   uint64 `msgpack:"e"`
	// Over: the sender knows that all its incarnations up to this one have ended, since it holds the data directory that they held.
	Over uint64 `msgpack:"v,omitempty"`
	// Time is the sender's reading of the cluster's time; 0: it has none yet, or is of a version that does not say.
	Time clock.Even `msgpack:"s,omitempty"`
	// Guess stands in for Time until the sender has one, and Wall is what its clock shows.
	Guess clock.Even `msgpack:"b,omitempty"`
	Wall  clock.Real `msgpack:"c,omitempty"`
	// Grant and Interval are the sender's Timing in milliseconds; 0: it is of a version that does not say.
	Grant    int64 `msgpack:"g,omitempty"`
	Interval int64 `msgpack:"n,omitempty"`
	// Paused: the sender serves no clients, and will catch up with the leader before it does.
	Paused bool `msgpack:"p,omitempty"`
	// Unsound are the nodes that the sender does not hear well on a direct link, and Lossy those of them
	// whose link loses many of its packets.
	Unsound []string `msgpack:"u,omitempty"`
	Lossy   []string `msgpack:"y,omitempty"`
	// Report is nil from a node of 0.7.0 that has not read its metadata yet.
	Report *report `msgpack:"r,omitempty"`
	// Ask: send a heartbeat back at once.
	Ask bool `msgpack:"k"`
}

// report is a node's evidence for the verdicts of the others.
type report struct {
	// Unheard are the nodes with which it has no two-way contact, and Paused those that tell it that they have paused.
	Unheard []string `msgpack:"u,omitempty"`
	Paused  []string `msgpack:"p,omitempty"`
	// Awaited is Links.Awaited.
	Awaited []string `msgpack:"a,omitempty"`
	// BusyFor is for how much longer what its links have carried makes them count as busy.
	BusyFor time.Duration `msgpack:"f,omitempty"`
	// Slow: a call to its disk takes so long that it explains a standstill.
	Slow bool `msgpack:"w,omitempty"`
	// Stalled: its disk does not answer, and the receiver is to make a test write.
	Stalled bool `msgpack:"s,omitempty"`
	// ProofAge is how long ago its last test write ended; 0: it has made none lately.
	ProofAge time.Duration `msgpack:"d,omitempty"`
}

func (h *heartbeat) encode() []byte {
	var b bytes.Buffer
	enc := msgpack.NewEncoder(&b)
	enc.UseCompactInts(true)
	if err := enc.Encode(h); err != nil {
		panic(fmt.Sprintf("encode heartbeat: %v", err)) // a struct of numbers and strings always encodes
	}
	return b.Bytes()
}

// decodeHeartbeat reads a heartbeat, and refuses one that is larger than maxHeartbeat.
func decodeHeartbeat(p []byte) (h heartbeat, err error) {
	if len(p) > maxHeartbeat {
		return h, fmt.Errorf("heartbeat has an invalid size: %d bytes", len(p))
	}
	if err := msgpack.NewDecoder(bytes.NewReader(p)).Decode(&h); err != nil {
		return h, fmt.Errorf("decode heartbeat: %w", err)
	}
	return h, nil
}
