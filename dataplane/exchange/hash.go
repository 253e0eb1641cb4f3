package exchange

import (
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strconv"
)

// A consistent-hash exchange (RabbitMQ's plugin rabbitmq_consistent_hash_exchange) sends each message to one of its bindings, by
// a hash of the routing key, or of what the argument hash-header or hash-property names. A binding's key is its weight: its share of the
// messages. A binding that comes or goes moves only what falls to it. Of several bindings of one target the heaviest counts: the plugin
// takes the earliest, but bindings have no order that all nodes know after a restart.
//
// The targets are drawn by weighted rendezvous hashing: each gets a random time for the message's key, shorter the heavier it is, and the
// first one wins. So a binding costs the same whatever its weight, and a message costs some 20 ns per binding.

// share is a target's part in the draw.
type share struct {
	to     target
	seed   uint64 // of its name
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
	return mix(h.Sum64())
}

// mix spreads what is left close together: by FNV of short inputs, or by the difference of two hashes.
func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

// Hashes says whether exchanges of a type send each key to one binding.
func Hashes(typ string) bool { return typ == ConsistentHash || typ == ModulusHash }

// setShare gives a target the weight of its bindings, or takes it out.
func (e *entry) setShare(to target) {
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

// routeHash adds the one target that the message falls to.
func (e *entry) routeHash(s *Scratch, m *Message) bool {
	if len(e.shares) == 0 {
		return false
	}
	key, args := m.Key, e.Args
	if e.Type == ModulusHash { // it has no arguments
		args = nil
	}
	if name, ok := args["hash-header"].(string); ok {
		if !s.asked && m.Headers != nil {
			s.headers = m.Headers()
		}
		s.asked = true
		key = fmt.Sprint(s.headers[name])
	} else if name, ok := args["hash-property"].(string); ok && m.Property != nil {
		key = m.Property(name)
	}
	h, first, winner := hashOf(key), math.Inf(1), target{}
	for i := range e.shares {
		x := &e.shares[i]
		drawn := (float64(mix(h^x.seed)>>11) + 0.5) / (1 << 53) // between 0 and 1
		if t := -math.Log(drawn) / x.weight; t < first || t == first && x.to.name < winner.name {
			first, winner = t, x.to
		}
	}
	s.addTarget(winner)
	return true
}
