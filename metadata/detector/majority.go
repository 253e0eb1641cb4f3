package detector

import (
	"slices"
	"time"
)

// This file tells a node with bad links from the nodes at the other ends of those links. Each heartbeat lists its sender's unsound links.
// From these lists, a node searches for a sound majority: a majority of the voters whose links to each other are all sound. A node that is
// in no such majority is an outsider (see noteOutsiders).

// maxNamedBytes is how much of a heartbeat each list of links may take.
const maxNamedBytes = 4096 / 3

// noteLinks builds the lists of unsound and lossy links for this node's heartbeats. A link is sound if it is direct, has no packet loss,
// and the peer is fresh (recently heard). It is lossy if it loses many packets. The lists end where they would exceed maxNamedBytes.
func (c *core) noteLinks(now time.Duration, sound, lossy map[string]bool) {
	c.unsound, c.lossy = nil, nil
	room := maxNamedBytes
	for _, name := range c.sortedPeers {
		if sound[name] && c.heardRecently(now, name) {
			continue
		}
		room -= len(name) + 3 // the name, and an allowance for its encoding
		if room < 0 {
			return
		}
		c.unsound = append(c.unsound, name)
		if lossy[name] {
			c.lossy = append(c.lossy, name)
		}
	}
}

// heardRecently reports whether a node is this one, or has been heard within the last three intervals.
func (c *core) heardRecently(now time.Duration, node string) bool {
	p := c.peers[node]
	return node == c.self || (p != nil && p.everHeard && now-p.heard < 3*c.t.Interval)
}

// linksOf returns the peers to which a node's links are unsound and lossy, as of its last heartbeat.
func (c *core) linksOf(node string) (unsound, lossy []string) {
	if node == c.self {
		return c.unsound, c.lossy
	}
	if p := c.peers[node]; p != nil {
		return p.last.DegradedLinks, p.last.Lossy
	}
	return nil, nil
}

// link combines what both ends say of the link between two nodes. It is sound if neither end calls it unsound, and lossy if either end calls it
// lossy.
func (c *core) link(a, b string) (sound, lossy bool) {
	unsoundA, lossyA := c.linksOf(a)
	unsoundB, lossyB := c.linksOf(b)
	return !slices.Contains(unsoundA, b) && !slices.Contains(unsoundB, a), slices.Contains(lossyA, b) || slices.Contains(lossyB, a)
}

// soundMajority searches for a sound majority that includes the node named by with: a group that contains a majority of the voters, and
// whose members all have sound links to each other. It returns nil if there is none.
func (c *core) soundMajority(now time.Duration, with string, voters []string) []string {
	others := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == with || !c.heardRecently(now, v) })
	missing := len(voters)/2 + 1
	if slices.Contains(voters, with) {
		missing--
	}
	return c.extendSoundGroup([]string{with}, others, missing)
}

// extendSoundGroup adds missing candidates to a group, by backtracking, so that all links within the group are sound. It returns nil if
// that is impossible. The candidates are known to have sound links to all members except the last.
func (c *core) extendSoundGroup(group, candidates []string, missing int) []string {
	if missing == 0 {
		return group
	}
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(v string) bool {
		sound, _ := c.link(group[len(group)-1], v)
		return !sound
	})
	for i := 0; i+missing <= len(candidates); i++ {
		if found := c.extendSoundGroup(append(group, candidates[i]), candidates[i+1:], missing-1); found != nil {
			return found
		}
	}
	return nil
}

// outsiders returns the peers that are in no sound majority. The value is true for a peer with a lossy link to this node's sound majority. Peers
// that are only silent are left out. The result is nil if this node is in no sound majority itself.
func (c *core) outsiders(now time.Duration, voters []string) map[string]bool {
	own := c.soundMajority(now, c.self, voters)
	if own == nil {
		return nil
	}
	outside := map[string]bool{}
	for _, name := range c.sortedPeers {
		lossy := slices.ContainsFunc(own, func(member string) bool {
			_, lossy := c.link(name, member)
			return lossy
		})
		if (lossy || c.heardRecently(now, name)) && !slices.Contains(own, name) && c.soundMajority(now, name, voters) == nil {
			outside[name] = lossy
		}
	}
	return outside
}

// limps says whether this node has a lossy link, and is in no sound majority.
func (c *core) limps(now time.Duration, voters []string) bool {
	return slices.ContainsFunc(c.sortedPeers, func(name string) bool {
		_, lossy := c.link(c.self, name)
		return lossy && c.heardRecently(now, name)
	}) && c.soundMajority(now, c.self, voters) == nil
}
