package cutover

import "warren/dataplane/door"

func (g *Gate) sealed() bool { return g.Sealed != nil && g.Sealed() }

// RevokeAllIfSealed ends all client connections, by revoking their tickets, if the cluster is sealed. A sealed cluster admits no clients.
func (g *Gate) RevokeAllIfSealed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.sealed() {
		return
	}
	for _, v := range g.vhosts {
		v.revokeAll(door.ErrSealed)
	}
}

// IsSealEnforced reports whether the cluster is sealed, and no connection of this node can do anything to a queue any more.
func (g *Gate) IsSealEnforced() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sealed() && len(g.vhosts) == 0
}
