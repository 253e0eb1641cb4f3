package detector

import (
	"slices"
	"time"
)

// maxNamedBytes is how much of a heartbeat each list of links may take. Version 0.5 reads at most 4 KiB.
const maxNamedBytes = 4096 / 3

// noteLinks takes the state of this node's own links.
func (c *core) noteLinks(now time.Duration, sound, lossy map[string]bool) {
	c.unsound, c.lossy = nil, nil
	room := maxNamedBytes
	for _, name := range c.order {
		if sound[name] && c.fresh(now, name) {
			continue
		}
		room -= len(name) + 3
		if room < 0 {
			return
		}
		c.unsound = append(c.unsound, name)
		if lossy[name] {
			c.lossy = append(c.lossy, name)
		}
	}
}

func (c *core) fresh(now time.Duration, node string) bool {
	p := c.peers[node]
	return node == c.self || p != nil && p.ever && now-p.heard < 3*c.t.Interval
}

// linksOf are the lists of a node's last heartbeat.
func (c *core) linksOf(node string) (unsound, lossy []string) {
	if node == c.self {
		return c.unsound, c.lossy
	}
	if p := c.peers[node]; p != nil {
		return p.last.Unsound, p.last.Lossy
	}
	return nil, nil
}

// link is what both ends say of theirs.
func (c *core) link(a, b string) (sound, lossy bool) {
	unsoundA, lossyA := c.linksOf(a)
	unsoundB, lossyB := c.linksOf(b)
	return !slices.Contains(unsoundA, b) && !slices.Contains(unsoundB, a), slices.Contains(lossyA, b) || slices.Contains(lossyB, a)
}

// soundMajority returns a node and others, with a majority of the voters among them, who all have sound links to each
// other; nil if there are none.
func (c *core) soundMajority(now time.Duration, with string, voters []string) []string {
	others := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == with || !c.fresh(now, v) })
	missing := len(voters)/2 + 1
	if slices.Contains(voters, with) {
		missing--
	}
	return c.extend([]string{with}, others, missing)
}

// extend adds so many candidates to a group. They have sound links to all of it but its last member.
func (c *core) extend(group, candidates []string, missing int) []string {
	if missing == 0 {
		return group
	}
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(v string) bool {
		sound, _ := c.link(group[len(group)-1], v)
		return !sound
	})
	for i := 0; i+missing <= len(candidates); i++ {
		if found := c.extend(append(group, candidates[i]), candidates[i+1:], missing-1); found != nil {
			return found
		}
	}
	return nil
}

// outsiders are the nodes that are in no sound majority, provided that this one is. Each is true if it has a lossy link
// to this node's majority. Those that are only silent are left out.
func (c *core) outsiders(now time.Duration, voters []string) map[string]bool {
	own := c.soundMajority(now, c.self, voters)
	if own == nil {
		return nil
	}
	outside := map[string]bool{}
	for _, name := range c.order {
		lossy := slices.ContainsFunc(own, func(member string) bool {
			_, lossy := c.link(name, member)
			return lossy
		})
		if (lossy || c.fresh(now, name)) && !slices.Contains(own, name) && c.soundMajority(now, name, voters) == nil {
			outside[name] = lossy
		}
	}
	return outside
}

// limps says whether this node has a lossy link, and is in no sound majority.
func (c *core) limps(now time.Duration, voters []string) bool {
	return slices.ContainsFunc(c.order, func(name string) bool {
		_, lossy := c.link(c.self, name)
		return lossy && c.fresh(now, name)
	}) && c.soundMajority(now, c.self, voters) == nil
}
