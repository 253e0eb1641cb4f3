package simulation

import (
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

// Verb is what a Change asks for.
type Verb uint8

const (
	Clear   Verb = iota // Done if the object was there, otherwise Absent
	Remove              // as Clear, but it may be Done for an object that is gone already
	Set                 // always Done
	Declare             // Differs if the object is there with another Value, otherwise Done
	Find                // changes nothing: Done or Absent
)

// Outcome is the answer to a Change.
type Outcome uint8

const (
	Unknown Outcome = iota // it may take effect at any later time, or never
	Done
	Absent
	Differs
	unsent // no node was reached
)

// Change is a request about one object of the metadata: a policy, a queue or a member of the cluster.
type Change struct {
	Name     string
	Verb     Verb
	Value    int
	From, To time.Duration
	Outcome  Outcome
}

// object is what changes work on. The zero value is one that is not there.
type object struct {
	there bool
	value int
}

// apply returns the answer that the change must have, and what it makes of the object.
func (c Change) apply(o object) (Outcome, object) {
	switch {
	case c.Verb == Declare && o.there && o.value != c.Value:
		return Differs, o
	case c.Verb == Declare, c.Verb == Set:
		return Done, object{true, c.Value}
	case !o.there:
		return Absent, o
	case c.Verb == Find:
		return Done, o
	}
	return Done, object{}
}

// Unordered lists the objects whose changes are not linearisable: no single order explains their answers.
func Unordered(changes []Change) (wrong []string) {
	model := porcupine.Model{
		Init: func() any { return object{} },
		Step: func(was, input, _ any) (bool, any) {
			c := input.(Change)
			want, now := c.apply(was.(object))
			return c.Outcome == want || c.Outcome == Unknown || c.Verb == Remove && c.Outcome == Done, now
		},
	}
	objects := map[string][]porcupine.Operation{}
	for _, c := range changes {
		op := porcupine.Operation{Input: c, Call: int64(c.From), Return: int64(c.To)}
		if c.Outcome == Unknown {
			op.Return = math.MaxInt64
		}
		objects[c.Name] = append(objects[c.Name], op)
	}
	for name, ops := range objects {
		if !porcupine.CheckOperations(model, ops) {
			text := fmt.Sprintf("changes of %s have no order:", name)
			for _, op := range ops {
				text += fmt.Sprintf("\n  %+v", op.Input)
			}
			wrong = append(wrong, text)
		}
	}
	return wrong
}
