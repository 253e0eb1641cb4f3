package declare

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// randomArguments has values of all types, sensible and odd, for arguments that mean something.
func randomArguments(r *rand.Rand) door.Table {
	values := []any{
		int8(-1), uint8(0), int16(1), uint16(2), int32(3), uint32(10), int64(300), int64(1) << 50, 2.5, true, false, "", "x", "classic", "quorum",
		"lazy", "reject-publish", "drop-head", "random", nil, []any{int32(1)}, door.Table{"a": "b"}, []byte("b"),
	}
	args := door.Table{}
	for range r.IntN(4) {
		key := "x-queue-master-locator"
		if i := r.IntN(len(queueArguments) + 1); i < len(queueArguments) {
			key = queueArguments[i].key
		}
		args[key] = values[r.IntN(len(values))]
	}
	return args
}

// Whatever a client declares is refused with a reason, or is a queue that it can declare again and that the queue process can run.
func TestRandomDeclarations(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	taken := 0
	for range 20_000 {
		d := door.QueueDeclare{Name: "q", Durable: r.IntN(2) == 0, AutoDelete: r.IntN(4) == 0, Arguments: randomArguments(r)}
		cmd, err := Queue("/", d, state.Owner{}, Node{Name: "n", Types: TypeSettings{RefuseQuorum: r.IntN(2) == 0}}, 1)
		if err != nil {
			var e *door.Error
			if !errors.As(err, &e) || e.Code != door.PreconditionFailed || e.Text == "" {
				t.Fatalf("%v: refused with %v", d.Arguments, err)
			}
			continue
		}
		taken++
		q := &state.Queue{
			Name: "q", Vhost: "/", Durable: cmd.Durable, AutoDelete: cmd.AutoDelete, Arguments: cmd.Arguments, EquivalenceArgs: cmd.EquivalenceArgs,
			Status: state.QueueRunning,
		}
		if err := SameQueue(q, d, state.Owner{}); err != nil {
			t.Fatalf("%v: cannot be declared again: %v", d.Arguments, err)
		}
		args, err := Arguments(q.Arguments)
		if err != nil {
			t.Fatal(err)
		}
		s, o := SettingsOf(q, args), OptionsOf(q, args)
		if s.MaxLength.Value < 0 || s.MaxBytes.Value < 0 || s.TTL.Value < 0 || s.Expires.Set && s.Expires.Value < 1 || o.Priorities > maxPriority+1 ||
			s.DeadLetters.HasKey && !s.DeadLetters.On {
			t.Fatalf("%v: %+v, %+v", d.Arguments, s, o)
		}
		if o.SingleActive != SingleActive(q) {
			t.Fatalf("%v: single active: %t and %t", d.Arguments, o.SingleActive, SingleActive(q))
		}
	}
	if taken < 1000 {
		t.Errorf("only %d declarations were accepted", taken)
	}
}

// Of an argument and a policy that limit the same the smaller one counts, and one alone counts as it is.
func TestSmallerLimit(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	limits := map[string]func(Settings) queue.Limit{
		"message-ttl": func(s Settings) queue.Limit { return s.TTL }, "expires": func(s Settings) queue.Limit { return s.Expires },
		"max-length": func(s Settings) queue.Limit { return s.MaxLength }, "max-length-bytes": func(s Settings) queue.Limit { return s.MaxBytes },
		"delivery-limit": func(s Settings) queue.Limit { return s.DeliveryLimit },
	}
	for range 2000 {
		args, want := door.Table{}, map[string]queue.Limit{}
		var policies policy.Definition
		for _, key := range slices.Sorted(maps.Keys(limits)) {
			for _, set := range []func(n int64){
				func(n int64) { args["x-"+key] = n }, func(n int64) { policies = append(policies, policy.Entry{Key: key, Value: fmt.Sprint(n)}) },
			} {
				if n := r.Int64N(100); r.IntN(2) == 0 {
					set(n)
					if was := want[key]; !was.Set || n < was.Value {
						want[key] = queue.Limit{Set: true, Value: n}
					}
				}
			}
		}
		got := SettingsOf(&state.Queue{Effective: policies}, args)
		for key, of := range limits {
			if of(got) != want[key] {
				t.Fatalf("%s of arguments %v and policies %v: %+v, want %+v", key, args, policies, of(got), want[key])
			}
		}
	}
}
