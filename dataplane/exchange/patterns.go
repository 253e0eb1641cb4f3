package exchange

// Patterns finds the binding keys that match a routing key, as a topic exchange does. Each key is added under a name. An MQTT connection
// uses it to find the subscriptions that a delivered message matches. It is not safe for concurrent use. The zero value is ready.
type Patterns struct {
	trie    trie
	matcher matcher
}

// Add adds a binding key under a name.
func (p *Patterns) Add(key, name string) { p.trie.add(key, target{name: name}) }

// Remove undoes one Add.
func (p *Patterns) Remove(key, name string) { p.trie.remove(key, target{name: name}) }

// Match calls each with the names of the keys that match.
func (p *Patterns) Match(routingKey string, each func(name string)) {
	if p.trie.root.empty() {
		return
	}
	p.matcher.match(&p.trie, routingKey)
	for _, nodes := range [...][]*node{p.matcher.exactNodes, p.matcher.hashNodes} {
		for _, n := range nodes {
			for i := range n.targets.list {
				each(n.targets.list[i].name)
			}
		}
	}
}
