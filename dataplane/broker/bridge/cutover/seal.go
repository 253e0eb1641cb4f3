package cutover

import "warren/dataplane/door"

func (g *Gate) sealed() bool { return g.Sealed != nil && g.Sealed() }

// Expel revokes all tickets if the cluster is sealed.
func (g *Gate) Expel() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.sealed() {
		return
	}
	for _, v := range g.vhosts {
		v.revokeAll(door.ErrSealed)
	}
}

// Empty reports whether the cluster is sealed, and no connection of this node can do anything to a queue any more.
func (g *Gate) Empty() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sealed() && len(g.vhosts) == 0
}
