package membership

import (
	"maps"
	"slices"
	"sync"

	"warren/dataplane/link"
)

// addressBook holds the inter-node address that each node has announced itself (told), and chooses which address to try for each node.
type addressBook struct {
	mu   sync.Mutex
	told map[string]string
	turn int // selects which of an unlinked node's addresses is tried
}

func (a *addressBook) note(node, addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.told[node] = addr
}

func (a *addressBook) announcedBy(node string) string {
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

// choose picks one address for each node. known lists the addresses from other sources. For a linked node it picks the announced address.
// For any other node, all addresses are tried in turn.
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
