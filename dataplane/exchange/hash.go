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
// shorter for a higher weight, and the shortest wins. So a binding costs the same whatever its weight, and a message costs about 20 ns per
// binding.

// share is a target with its weight in the draw.
type share struct {
	to     target
	seed   uint64 // the hash of the target's name
	weight float64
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

// updateHashWeight recomputes a target's weight from its bindings, and removes the target if the weight is 0. In a modulus-hash exchange,
// which uses the same draw, the weight is the number of the target's bindings.
func (e *exchangeEntry) updateHashWeight(to target) {
	weight := 0
	for _, b := range e.bindings {
		switch {
		case b.target() != to:
		case e.Type == ModulusHash:
			weight++
		default:
			own, _ := Weight(b.Key)
			weight = max(weight, own)
		}
	}
	e.shares = slices.DeleteFunc(e.shares, func(s share) bool { return s.to == to })
	if weight > 0 {
		e.shares = append(e.shares, share{to, hashOf(fmt.Sprint(to.toExchange, to.name)), float64(weight)})
	}
}

// routeHash adds the one target that wins the draw for the message.
func (e *exchangeEntry) routeHash(s *Scratch, m *Message) bool {
	if len(e.shares) == 0 {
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
	for i := range e.shares {
		x := &e.shares[i]
		drawn := (float64(scrambleBits(h^x.seed)>>11) + 0.5) / (1 << 53) // between 0 and 1
		// The time is exponentially distributed with the weight as its rate, so a target's chance to win is proportional to its weight.
		if t := -math.Log(drawn) / x.weight; t < first || t == first && x.to.name < winner.name {
			first, winner = t, x.to
		}
	}
	s.addTarget(winner)
	return true
}
