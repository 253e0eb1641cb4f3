package membership

import (
	"maps"
	"slices"
	"sync"

	"warren/dataplane/link"
)

// addressBook is where the nodes are, as they said themselves.
type addressBook struct {
	mu   sync.Mutex
	told map[string]string
	turn int // of those to try
}

func (a *addressBook) note(node, addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.told[node] = addr
}

func (a *addressBook) of(node string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.told[node]
}

// next moves on to the next address of each node that is not linked.
func (a *addressBook) next() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.turn++
}

// choose picks one address of each node: of a linked node the one that it told, of others all are tried in turn. known are those that others say.
func (a *addressBook) choose(known map[string][]string, linked func(node string) bool) (peers []link.Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(known)) {
		addrs := known[node]
		told, ok := a.told[node]
		if ok && !slices.Contains(addrs, told) {
			addrs = append([]string{told}, addrs...)
		}
		addr := addrs[a.turn%len(addrs)]
		if linked(node) {
			addr = addrs[0]
			if ok {
				addr = told
			}
		}
		peers = append(peers, link.Peer{Node: node, Addr: addr})
	}
	return peers
}
