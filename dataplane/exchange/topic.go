package exchange

import "strings"

// trie holds the binding keys of a topic exchange, one level per word. "*" stands for one word, "#" for any number of
// words, none included (AMQP 0-9-1 section 3.1.3.3).
type trie struct{ root node }

// node is one word of a binding key. targets belong to the keys that end with this word.
type node struct {
	children map[string]*node
	targets  targets
	// hash is set if the node's word is "#". nested is set if an ancestor is a "#" too, so that the node can be reached more than once.
	hash, nested bool
}

// add adds one binding, and creates the nodes that its key needs.
func (t *trie) add(key string, to target) {
	n, below := &t.root, false
	for _, w := range words(key) {
		next := n.children[w]
		if next == nil {
			if n.children == nil {
				n.children = make(map[string]*node)
			}
			next = &node{hash: w == "#", nested: w == "#" && below}
			n.children[w] = next
		}
		n, below = next, below || next.hash
	}
	n.targets.add(to)
}

// words splits a key at its dots. As in RabbitMQ, an empty key has no words.
func words(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ".")
}

// remove removes one binding, and prunes the nodes that become empty.
func (t *trie) remove(key string, to target) {
	path := []*node{&t.root}
	words := words(key)
	for _, w := range words {
		next := path[len(path)-1].children[w]
		if next == nil {
			return
		}
		path = append(path, next)
	}
	path[len(path)-1].targets.remove(to)
	for i := len(words); i > 0 && path[i].empty(); i-- {
		delete(path[i-1].children, words[i-1])
	}
}

func (n *node) empty() bool { return len(n.children) == 0 && n.targets.len() == 0 }

// matcher matches a routing key against a trie, word by word. It tracks all nodes that the words so far lead to. A "#" node stays active
// once it is reached. No node is tracked twice, so the work is at most nodes times words, whatever the patterns are.
type matcher struct {
	exactNodes []*node // the nodes reached by exactly the words so far
	next       []*node
	hashNodes  []*node            // the "#" nodes reached so far
	nested     map[*node]struct{} // the nested "#" nodes among hashNodes, so that none is added twice
}

// match leaves the nodes that match the key in m.exactNodes and m.hashNodes.
func (m *matcher) match(t *trie, key string) {
	m.exactNodes, m.hashNodes = append(m.exactNodes[:0], &t.root), m.hashNodes[:0]
	clear(m.nested)
	m.addHashChildren(&t.root)
	for more := key != ""; more && len(m.exactNodes)+len(m.hashNodes) > 0; {
		var word string
		word, key, more = strings.Cut(key, ".")
		m.next = m.next[:0]
		for _, n := range m.exactNodes {
			m.step(n, word)
		}
		for _, n := range m.hashNodes {
			m.step(n, word)
		}
		m.exactNodes, m.next = m.next, m.exactNodes
		for _, n := range m.exactNodes {
			m.addHashChildren(n)
		}
	}
}

// step adds the children of n that match one word to m.next.
func (m *matcher) step(n *node, word string) {
	if len(n.children) == 0 {
		return
	}
	if c := n.children[word]; c != nil && word != "#" && word != "*" {
		m.next = append(m.next, c)
	}
	if c := n.children["*"]; c != nil {
		m.next = append(m.next, c)
	}
}

// addHashChildren adds the "#" nodes that follow n without consuming a word.
func (m *matcher) addHashChildren(n *node) {
	for h := n.children["#"]; h != nil; h = h.children["#"] {
		if h.nested {
			if _, ok := m.nested[h]; ok {
				return
			}
			if m.nested == nil {
				m.nested = make(map[*node]struct{})
			}
			m.nested[h] = struct{}{}
		}
		m.hashNodes = append(m.hashNodes, h)
	}
}
