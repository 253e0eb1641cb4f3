package membership

import (
	"maps"
	"slices"
	"sync"

	"warren/dataplane/link"
)

// addressBook holds the inter-node address that each node has announced itself (told), and chooses which address to try for each node.
type addressBook struct {
	mu        sync.Mutex
	announced map[string]string
	turn      int // selects which of an unlinked node's addresses is tried
}

func (a *addressBook) note(node, addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announced[node] = addr
}

func (a *addressBook) announcedBy(node string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.announced[node]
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
		announced, ok := a.announced[node]
		if ok && !slices.Contains(addrs, announced) {
			addrs = append([]string{announced}, addrs...)
		}
		addr := addrs[a.turn%len(addrs)]
		if linked(node) {
			addr = addrs[0]
			if ok {
				addr = announced
			}
		}
		peers = append(peers, link.Peer{Node: node, Addr: addr})
	}
	return peers
}
