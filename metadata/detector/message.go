package detector

import (
	"bytes"
	"fmt"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/metadata/base/clock"
)

// maxHeartbeat is the size in bytes of the largest heartbeat that is decoded.
const maxHeartbeat = 64 << 10

// heartbeat is the message that each node sends to every other one at each interval. It is a msgpack map, whose unknown fields are skipped.
type heartbeat struct {
	Incarnation uint64 `msgpack:"i"` // of the sender
	Seq         uint64 `msgpack:"q"` // the sender's count of heartbeats; grants name it
	Leader      string `msgpack:"l"` // the Raft leader, if the sender knows and reaches one; otherwise ""
	Term        uint64 `msgpack:"t"`
	Applied     uint64 `msgpack:"a"` // newest metadata command applied at the sender
	// Holder and Answers grant a lease: the sender promises not to take over a queue whose master is the receiver's incarnation Holder.
	// Answers is the Seq of the receiver's heartbeat from which the lease counts. A Holder of 0 grants nothing.
	Holder  uint64 `msgpack:"h"`
	Answers uint64 `msgpack:"w"`
	// Heard is the Seq of the newest heartbeat that the sender has received from the receiver's incarnation HeardOf. Both are 0 if there is
	// none yet, or if the sender's version does not report it.
	HeardOf uint64 `msgpack:"o"`
	Heard   uint64 `msgpack:"e"`
	// EndedIncarnation is the newest of the sender's earlier incarnations that has certainly ended. The sender knows that because it now holds their
	// data directory.
	EndedIncarnation uint64 `msgpack:"v,omitempty"`
	// Time is the sender's reading of the cluster's time; 0: it has none yet, or is of a version that does not say.
	Time clock.Even `msgpack:"s,omitempty"`
	// EstimatedTime is the sender's estimate of the cluster's time, until it has Time. Wall is the sender's wall clock.
	EstimatedTime clock.Even `msgpack:"b,omitempty"`
	Wall          clock.Real `msgpack:"c,omitempty"`
	// Grant and Interval are the sender's Timing in milliseconds; 0: it is of a version that does not say.
	Grant    int64 `msgpack:"g,omitempty"`
	Interval int64 `msgpack:"n,omitempty"`
	// Paused: the sender serves no clients, and will catch up with the leader before it does.
	Paused bool `msgpack:"p,omitempty"`
	// DegradedLinks lists the nodes to which the sender has no direct link without packet loss. Lossy lists those of them whose link loses many
	// packets.
	DegradedLinks []string `msgpack:"u,omitempty"`
	Lossy         []string `msgpack:"y,omitempty"`
	// Report is in every heartbeat. It is nil only in the zero value, which stands for a peer that was never heard.
	Report *report `msgpack:"r,omitempty"`
	// Ask: send a heartbeat back at once.
	Ask bool `msgpack:"k"`
}

// report is the evidence about other nodes and about its own disk that a node sends, so that its peers can decide who is down.
type report struct {
	// Unheard lists the nodes with which the sender has no two-way contact. Paused lists the nodes whose heartbeats say that they have
	// paused.
	Unheard []string `msgpack:"u,omitempty"`
	Paused  []string `msgpack:"p,omitempty"`
	// Awaited lists the nodes for which the sender's clients are waiting (Links.AwaitedNodes).
	Awaited []string `msgpack:"a,omitempty"`
	// BusyFor is how much longer the sender's links count as busy because of their recent traffic.
	BusyFor time.Duration `msgpack:"f,omitempty"`
	// Slow means that a call to the sender's disk takes long enough to explain why clients wait.
	Slow bool `msgpack:"w,omitempty"`
	// Stalled means that the sender's disk does not answer, and asks the receiver to make a test write.
	Stalled bool `msgpack:"s,omitempty"`
	// ProofAge is how long ago the sender's last test write ended, or 0 if it has made none lately.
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
