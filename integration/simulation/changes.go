package simulation

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/anishathalye/porcupine"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// Outcome is the answer to a Change.
type Outcome uint8

const (
	Unknown Outcome = iota // it may take effect at any later time, or never
	Done
	Absent // there was no policy to clear
)

// Change is an operator's request to set or to clear a policy.
type Change struct {
	Policy   string
	Set      bool
	From, To time.Duration
	Outcome  Outcome
}

// contend sets and clears policies through any node, as another operator does at the same time. The name changes now and then, since each
// request without an answer doubles the orders to be tried.
func (s *clients) contend(rng *rand.Rand) {
	for sleep(s.ctx, upTo(rng, 4*time.Second)) == nil && s.pace.rest(s.ctx, rng) == nil {
		c := Change{Policy: fmt.Sprint("contended ", len(s.h.Changes())/20), Set: rng.IntN(3) == 0}
		_ = oneOf(rng, s.c.Nodes...).Ask(func(ctx context.Context, n admin.Node) (err error) {
			if c.From = time.Since(s.h.began); c.Set {
				err = admin.SetPolicy.Do(ctx, n, info.Policy{VHost: "/", Name: c.Policy, Pattern: "^$", ApplyTo: "queues", Definition: `{"max-length":1}`})
			} else {
				err = admin.ClearPolicy.Do(ctx, n, admin.Named{VHost: "/", Name: c.Policy})
			}
			if c.To = time.Since(s.h.began); err == nil {
				c.Outcome = Done
			} else if admin.CodeOf(err) == admin.CodeNotFound {
				c.Outcome = Absent
			}
			s.h.change(c)
			return err
		})
	}
}

// Unordered lists the policies whose changes are not linearisable: no single order explains their answers.
func Unordered(changes []Change) (wrong []string) {
	model := porcupine.Model{
		Init: func() any { return false },
		Step: func(exists, input, _ any) (bool, any) {
			c := input.(Change)
			return c.Set || c.Outcome == Unknown || exists == (c.Outcome == Done), c.Set
		},
	}
	policies := map[string][]porcupine.Operation{}
	for _, c := range changes {
		op := porcupine.Operation{Input: c, Call: int64(c.From), Return: int64(c.To)}
		if c.Outcome == Unknown {
			op.Return = math.MaxInt64
		}
		policies[c.Policy] = append(policies[c.Policy], op)
	}
	for name, ops := range policies {
		if !porcupine.CheckOperations(model, ops) {
			wrong = append(wrong, fmt.Sprintf("changes of policy %q have no order: %+v", name, ops))
		}
	}
	return wrong
}
