package exchange

// Table holds the exchanges and bindings of one vhost. The default exchange "" always exists, and routes to the queue that the key names;
// the caller must check whether that queue exists. A change must not run concurrently with any other call (see the package's
// documentation).
type Table struct {
	exchanges map[string]*exchangeEntry
}

// bindingID identifies a binding within its source exchange. args is the canonical text of its arguments.
type bindingID struct {
	to   target
	key  string
	args string
}

// exchangeEntry is one exchange, with the index of its bindings that its type needs for routing.
type exchangeEntry struct {
	Exchange
	alternate string
	delayed   bool // a delayed exchange; Type then holds its x-delayed-type
	bindings  map[bindingID]Binding

	all        targets             // fanout, x-random
	direct     map[string]*targets // direct
	topic      trie                // topic
	unreserved trie                // topic, for bindings with SkipsReserved
	headers    headersIndex        // headers
	shares     shares              // x-consistent-hash, x-modulus-hash
}

// NewTable makes a table that holds the default exchange only.
func NewTable() *Table { return &Table{exchanges: make(map[string]*exchangeEntry)} }

// Declare adds an exchange. If one with that name and type exists, its arguments are replaced and its bindings stay. With another type, it
// starts without bindings. Declare fails with UnknownTypeError.
func (t *Table) Declare(x Exchange) error {
	if !ValidType(x.Type) {
		return &UnknownTypeError{x.Type}
	}
	delayed := x.Type == Delayed
	if delayed {
		x.Type, _ = x.Args["x-delayed-type"].(string)
	}
	if !ValidType(x.Type) || delayed && x.Type == Delayed {
		return &UnknownTypeError{x.Type}
	}
	e := t.exchanges[x.Name]
	if e == nil || e.Type != x.Type {
		e = &exchangeEntry{bindings: make(map[bindingID]Binding), direct: make(map[string]*targets)}
		t.exchanges[x.Name] = e
	}
	e.Exchange, e.delayed = x, delayed
	e.alternate, _ = x.Args["alternate-exchange"].(string)
	return nil
}

// Delete drops an exchange with the bindings of which it is the source. The caller must remove the bindings that lead to it; until then
// they lead nowhere.
func (t *Table) Delete(name string) { delete(t.exchanges, name) }

// Has tells whether the exchange is there; the default exchange always is.
func (t *Table) Has(name string) bool { return name == "" || t.exchanges[name] != nil }

// Bind adds a binding, unless it exists already. The source must exist (UnknownExchangeError); the destination need not.
func (t *Table) Bind(b Binding) error {
	e := t.exchanges[b.Source]
	if e == nil {
		return &UnknownExchangeError{b.Source}
	}
	id := bindingID{b.target(), b.Key, canonicalArgs(b.Args)}
	if _, ok := e.bindings[id]; ok {
		return nil
	}
	e.bindings[id] = b
	switch e.Type {
	case Fanout, Random, LocalRandom, History:
		e.all.add(id.to)
	case Direct:
		if e.direct[b.Key] == nil {
			e.direct[b.Key] = &targets{}
		}
		e.direct[b.Key].add(id.to)
	case Topic:
		e.trieOf(b).add(b.Key, id.to)
	case ConsistentHash, ModulusHash:
		e.shares.add(id.to, b.Key, e.Type)
	case Headers:
		e.headers.add(id, newHeadersRule(b))
	}
	return nil
}

// trieOf returns the trie of a topic exchange in which a binding belongs.
func (e *exchangeEntry) trieOf(b Binding) *trie {
	if b.SkipsReserved {
		return &e.unreserved
	}
	return &e.topic
}

// Unbind removes a binding, and reports whether it existed.
func (t *Table) Unbind(b Binding) bool {
	e := t.exchanges[b.Source]
	if e == nil {
		return false
	}
	id := bindingID{b.target(), b.Key, canonicalArgs(b.Args)}
	if _, ok := e.bindings[id]; !ok {
		return false
	}
	delete(e.bindings, id)
	switch e.Type {
	case Fanout, Random, LocalRandom, History:
		e.all.remove(id.to)
	case Direct:
		to := e.direct[b.Key]
		to.remove(id.to)
		if to.len() == 0 {
			delete(e.direct, b.Key)
		}
	case Topic:
		e.trieOf(b).remove(b.Key, id.to)
	case ConsistentHash, ModulusHash:
		e.shares.remove(id.to, b.Key, e.Type)
	case Headers:
		e.headers.remove(id)
	}
	return true
}

// Type is the exchange's type, "" if it is not there.
func (t *Table) Type(name string) string {
	if e := t.exchanges[name]; e != nil {
		return e.Exchange.Type
	}
	return ""
}

// Bindings is how many bindings have the exchange as their source.
func (t *Table) Bindings(exchange string) int {
	if e := t.exchanges[exchange]; e != nil {
		return len(e.bindings)
	}
	return 0
}
