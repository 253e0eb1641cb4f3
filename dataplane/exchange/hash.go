package exchange

import (
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strconv"
)

// A consistent-hash exchange (RabbitMQ's plugin rabbitmq_consistent_hash_exchange) sends each message to one of its bindings. It hashes the
// routing key, or the header or property that the argument hash-header or hash-property names. A binding's key is its weight, which sets
// its share of the messages. Adding or removing a binding moves only the keys that map to that binding. If a target has several bindings,
// the heaviest counts. The plugin takes the earliest instead, but here bindings have no order that all nodes know after a restart.
//
// The target is chosen by weighted rendezvous hashing: each target draws a pseudo-random time from the message's key, which tends to be
// shorter for a higher weight, and the shortest wins. So a binding costs the same whatever its weight, and a message costs a few nanoseconds
// for each target.

// share is a target with its weight in the draw.
type share struct {
	to     target
	seed   uint64 // the hash of the target's name
	weight float64
	keys   []string // the keys of the target's bindings
}

// shares are the targets of a hashing exchange. Their order does not affect the draw.
type shares struct {
	list      []share
	positions map[target]int
	weighted  int // how many shares have a weight above 0
}

// MaxWeight is the highest weight of a binding.
const MaxWeight = 1000

// Weight reads a binding key of a consistent-hash exchange.
func Weight(key string) (weight int, ok bool) {
	n, err := strconv.Atoi(key)
	return n, err == nil && n >= 0 && n <= MaxWeight
}

func hashOf(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s)) // never fails
	return scrambleBits(h.Sum64())
}

// scrambleBits scrambles the bits of x. It separates values that are close together, such as the FNV hashes of short inputs, or the XOR of two
// hashes.
func scrambleBits(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

// Hashes says whether exchanges of a type send each key to one binding.
func Hashes(typ string) bool { return typ == ConsistentHash || typ == ModulusHash }

// add adds a binding with the given key to a target. typ is the exchange's type.
func (s *shares) add(to target, key, typ string) {
	i, known := s.positions[to]
	if !known {
		if s.positions == nil {
			s.positions = map[target]int{}
		}
		i, s.positions[to] = len(s.list), len(s.list)
		s.list = append(s.list, share{to: to, seed: hashOf(fmt.Sprint(to.toExchange, to.name))})
	}
	s.list[i].keys = append(s.list[i].keys, key)
	s.reweigh(&s.list[i], typ)
}

// remove removes a binding that add has added, and its target with the last one.
func (s *shares) remove(to target, key, typ string) {
	i, last := s.positions[to], len(s.list)-1
	x := &s.list[i]
	at := slices.Index(x.keys, key)
	x.keys = slices.Delete(x.keys, at, at+1)
	s.reweigh(x, typ)
	if len(x.keys) == 0 {
		*x, s.positions[s.list[last].to] = s.list[last], i
		s.list = slices.Delete(s.list, last, last+1)
		delete(s.positions, to)
	}
}

// reweigh computes a target's weight from its bindings. In a modulus-hash exchange, which uses the same draw, the weight is the number of
// the target's bindings.
func (s *shares) reweigh(x *share, typ string) {
	weight := len(x.keys)
	if typ != ModulusHash {
		weight = 0
		for _, key := range x.keys {
			own, _ := Weight(key)
			weight = max(weight, own)
		}
	}
	s.weighted += min(weight, 1) - min(int(x.weight), 1)
	x.weight = float64(weight)
}

// routeHash adds the one target that wins the draw for the message.
func (e *exchangeEntry) routeHash(s *Scratch, m *Message) bool {
	if e.shares.weighted == 0 {
		return false
	}
	key, args := m.Key, e.Args
	if e.Type == ModulusHash { // this type ignores the hash arguments
		args = nil
	}
	if name, ok := args["hash-header"].(string); ok {
		if !s.headersLoaded && m.Headers != nil {
			s.headers = m.Headers()
		}
		s.headersLoaded = true
		key = fmt.Sprint(s.headers[name])
	} else if name, ok := args["hash-property"].(string); ok && m.Property != nil {
		key = m.Property(name)
	}
	h, first, winner := hashOf(key), math.Inf(1), target{}
	for i := range e.shares.list {
		x := &e.shares.list[i]
		drawn := (float64(scrambleBits(h^x.seed)>>11) + 0.5) / (1 << 53) // between 0 and 1
		// -log(drawn) is at least 1-drawn, so most targets lose without the costly logarithm. The factor 2 leaves room for rounding.
		if x.weight == 0 || 1-drawn > 2*first*x.weight {
			continue
		}
		// The time is exponentially distributed with the weight as its rate, so a target's chance to win is proportional to its weight.
		if t := -math.Log(drawn) / x.weight; t < first || (t == first && x.to.name < winner.name) {
			first, winner = t, x.to
		}
	}
	s.addTarget(winner)
	return true
}
