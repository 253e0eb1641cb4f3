package simulation

import (
	"bytes"
	"encoding/json"
	"sync"

	"github.com/hashicorp/raft"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/host/datadir"
)

// agreement checks that all nodes of a cluster apply the same entry of Raft's log at each index.
type agreement struct {
	complain func(format string, args ...any)

	mu      sync.Mutex
	entries map[entryOf]*raft.Log
}

// entryOf names the cluster, too, because a node that is reset begins another log.
type entryOf struct {
	cluster string
	index   uint64
}

// check compares the entries after one index and up to another, which a process has applied.
func (a *agreement) check(p *process, log *metadata, after, upTo uint64) {
	var id datadir.Identity
	text, err := vfs.ReadFile(p.on.disk.mem, dataDir+"/node")
	if err != nil || json.Unmarshal(text, &id) != nil || id.Cluster == "" || !p.alive() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	from, _ := log.find(after + 1)
	to, _ := log.find(upTo + 1)
	for _, own := range log.logs[min(from, to):to] {
		key := entryOf{id.Cluster, own.Index}
		first := a.entries[key]
		if first == nil {
			a.entries[key] = own
		} else if first.Term != own.Term || first.Type != own.Type || !bytes.Equal(first.Data, own.Data) {
			a.complain("%s has applied another entry at index %d than an earlier node: terms %d and %d", p.on.Name, own.Index, own.Term, first.Term)
		}
	}
}
