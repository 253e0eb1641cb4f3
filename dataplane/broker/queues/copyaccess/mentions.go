package copyaccess

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"time"

	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/link"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// callMentions asks a mirror of the table of MQTT sessions whether it has anything about a client.
// While the table's master does not respond, a synchronised mirror can still tell that a client has no rows, because it has every confirmed
// change. A mirror has no index of the keys, so it scans all changes.

const callMentions = "table.mentions"

const (
	// maxScanned is the most messages that a table may have for a mirror to scan it.
	maxScanned = 20_000
	// scanKept is how long a scan is extended with new messages before it is begun afresh. Until then it still names clients whose rows
	// have been deleted.
	scanKept = 5 * time.Second
)

type mentionRequest struct {
	Queue    uint64 `msgpack:"q"`
	ClientID string `msgpack:"c"`
}

// scan holds the clients that a mirror has found in the table. It is valid for one view of the table's members.
type scan struct {
	view    uint64
	began   time.Time
	next    uint64 // the next position to read
	seed    maphash.Seed
	clients map[uint64]struct{} // the hashes of the client IDs
}

var errNoScan = errors.New("this copy of the table is not a synchronised mirror, or is too large to be read")

// MayMentionClient asks a mirror of the table of sessions whether any of its changes may be about a client.
func MayMentionClient(ctx context.Context, peers link.Caller, node string, table uint64, clientID string) (bool, error) {
	return link.Ask[bool](ctx, peers, node, callMentions, mentionRequest{table, clientID})
}

// mentions answers callMentions.
func (cs *Copies) mentions(ctx context.Context, r mentionRequest) (bool, error) {
	return visit(ctx, cs, r.Queue, func(c Copy) (bool, error) {
		own, _ := c.Record().Member(cs.Self)
		replica := c.Replica()
		isSynchronised := own.State == state.MemberUp && own.Synchronised && replica != nil && replica.Synchronised()
		if !isSynchronised || replica.Store().Stats().Messages > maxScanned {
			return false, errNoScan
		}
		return c.Notes().scanOf(c.Record().ViewVersion).mentions(replica.Store(), r.ClientID)
	})
}

// scanOf returns the scan to extend, which is a new one if the last is too old or belongs to another view.
func (n *Notes) scanOf(view uint64) *scan {
	if n.scan == nil || n.scan.view != view || time.Since(n.scan.began) > scanKept {
		n.scan = &scan{view: view, began: time.Now(), seed: maphash.MakeSeed(), clients: map[uint64]struct{}{}}
	}
	return n.scan
}

// mentions reports whether a synchronised copy of the table of sessions may have a row of the client. It reads the messages that it has
// not scanned yet, and keeps the hashes of their clients. So true may be wrong, but false is certain.
func (s *scan) mentions(table backingqueue.Queue, clientID string) (bool, error) {
	for seq, more := table.Next(s.next); more; seq, more = table.Next(s.next) {
		e, _, err := table.Get(seq)
		if err != nil {
			return false, fmt.Errorf("read the table of sessions: %w", err)
		}
		key, _ := mqtttable.Sessions{}.Of(&e.Message)
		client, _, _ := strings.Cut(key, queue.KeySeparator)
		s.clients[maphash.String(s.seed, client)], s.next = struct{}{}, seq+1
	}
	_, found := s.clients[maphash.String(s.seed, clientID)]
	return found, nil
}
