package declare

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// alterable is a cluster of one node with the queue "q".
type alterable struct {
	*testing.T
	s     *state.State
	node  Node
	index uint64
}

func newAlterable(t *testing.T, types TypeSettings, d door.QueueDeclare) *alterable {
	a := &alterable{T: t, s: state.New(), node: Node{Name: "a", Types: types}}
	features := state.SupportedFeatures()
	a.apply(&state.InitCluster{ID: "id"})
	a.apply(&state.NodeUp{Node: "a", Incarnation: 1, Versions: state.Versions{Features: features}})
	a.apply(&state.EnableFeature{Names: features})
	if _, exists := a.s.Vhost("/"); !exists {
		a.apply(&state.AddVhost{Name: "/"})
	}
	if err := a.declare(d); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *alterable) try(cmd state.Command) error {
	if p := state.BeginPreparation(cmd, a.s); p != nil {
		cmd, _ = p.Complete(func() error { return nil }) // there are no policies that could fail
	}
	data, err := state.Encode(cmd, state.Request{})
	if err != nil {
		return err
	}
	a.index++
	result, _ := a.s.Apply(a.index, data)
	return result.Refusal()
}

func (a *alterable) apply(cmd state.Command) {
	a.Helper()
	if err := a.try(cmd); err != nil {
		a.Fatalf("%T: %v", cmd, err)
	}
}

func (a *alterable) queue() *state.Queue {
	q, _ := a.s.Queue("/", "q")
	return q
}

// declare takes the steps of a client's declaration.
func (a *alterable) declare(d door.QueueDeclare) error {
	d.Name = "q"
	d, node, err := Resolve(a.s, "/", d, a.node)
	if err == nil && a.queue() != nil {
		err = SameQueue(a.queue(), d, state.Owner{})
	}
	if err != nil {
		return err
	}
	cmd, err := Queue("/", d, state.Owner{}, node, 0)
	if err != nil {
		return err
	}
	return a.try(cmd)
}

func (a *alterable) alter(c Change) {
	a.Helper()
	q := a.queue()
	to, former, err := Alter(q, c, a.node.Types)
	if err != nil {
		a.Fatal(err)
	}
	v, _ := a.s.Vhost("/")
	a.apply(&state.AlterQueue{Queue: q.ID, Vhost: "/", Name: "q", To: to, FormerDeclarations: former, SeenAltered: q.Altered, SeenPolicies: v.PolicyVersion})
}

func durableWith(args door.Table) door.QueueDeclare {
	return door.QueueDeclare{Durable: true, Arguments: args}
}

func TestOldAndNewClientsAreAdmittedUntilTheFinish(t *testing.T) {
	quorum := door.Table{queueType: "quorum"}
	for name, c := range map[string]struct {
		types    TypeSettings
		old, new door.QueueDeclare
		change   Change
	}{
		"an argument": {
			old: durableWith(door.Table{"x-message-ttl": int32(5)}), new: durableWith(door.Table{"x-max-priority": int8(5)}),
			change: Change{Set: door.Table{"x-max-priority": int64(5)}, Unset: []string{"x-message-ttl"}},
		},
		"an argument that the metadata do not compare": {
			old: durableWith(quorum), new: durableWith(door.Table{queueType: "quorum", "x-dead-letter-strategy": "at-least-once"}),
			change: Change{Set: door.Table{"x-dead-letter-strategy": "at-least-once"}},
		},
		"to quorum with a configured size": {
			types: TypeSettings{GroupSize: 5}, old: durableWith(door.Table{"x-queue-mode": "lazy"}), new: durableWith(quorum),
			change: Change{Set: quorum, Unset: []string{"x-queue-mode"}},
		},
		"to classic from the default type": {
			types: TypeSettings{Default: state.Quorum}, old: durableWith(nil), new: durableWith(door.Table{queueType: "classic"}),
			change: Change{Set: door.Table{queueType: "classic"}},
		},
		"durable": {old: door.QueueDeclare{}, new: durableWith(nil), change: Change{Durable: true}},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAlterable(t, c.types, c.old)
			if a.declare(c.new) == nil {
				t.Fatal("the new client is admitted before the change")
			}
			a.alter(c.change)
			altered := a.queue()
			a.alter(c.change) // a repetition changes nothing
			if err, oldErr := a.declare(c.new), a.declare(c.old); err != nil || oldErr != nil {
				t.Fatalf("the new client gets %v, and the old one %v", err, oldErr)
			}
			if q := a.queue(); !q.Declaration().Equal(altered.Declaration()) || len(q.FormerDeclarations) != 1 {
				t.Errorf("the queue has become %+v", q)
			}
			a.alter(Change{Finish: true})
			if err, oldErr := a.declare(c.new), a.declare(c.old); err != nil || oldErr == nil {
				t.Errorf("after the finish, the new client gets %v, and the old one %v", err, oldErr)
			}
		})
	}
}

func TestFormerDeclarationsAreFewAndDistinct(t *testing.T) {
	a := newAlterable(t, TypeSettings{}, durableWith(nil))
	limit := func(n int) Change { return Change{Set: door.Table{"x-max-length": int64(n)}} }
	a.alter(Change{Set: door.Table{"x-consumer-timeout": int64(60_000)}}) // no declaration is compared by it
	for _, n := range []int{1, 2, 1, 2, 3, 4} {
		a.alter(limit(n))
	}
	if _, _, err := Alter(a.queue(), limit(5), TypeSettings{}); err == nil || !strings.Contains(err.Error(), "--finish") {
		t.Errorf("with %d former declarations, a further change gets %v", len(a.queue().FormerDeclarations), err)
	}
	a.alter(limit(1)) // going back needs no further place
}

func TestRefusedChangesNameTheirRemedy(t *testing.T) {
	quorum := door.Table{queueType: "quorum"}
	for _, c := range []struct {
		queue  door.QueueDeclare
		change Change
		want   string
	}{
		{durableWith(door.Table{"x-queue-mode": "lazy"}), Change{Set: quorum}, "add --unset x-queue-mode"},
		{door.QueueDeclare{}, Change{Set: quorum}, "add --durable"},
		{door.QueueDeclare{Durable: true, AutoDelete: true}, Change{Set: quorum}, "cannot be auto-delete"},
		{durableWith(nil), Change{Set: door.Table{queueType: "stream"}}, "warren messages move"},
		{durableWith(nil), Change{Set: door.Table{"x-delivery-limit": int64(3)}}, "a classic queue does not have the argument x-delivery-limit"},
		{durableWith(nil), Change{Set: door.Table{"x-max-length": "many"}}, "expected integer"},
		{durableWith(quorum), Change{Set: door.Table{initialSize: int64(5)}}, "add_member"},
		{durableWith(nil), Change{Set: door.Table{state.ArgMirrored: true}}, "the broker's own queues"},
		{durableWith(nil), Change{Set: door.Table{"x-expires": int64(1)}, Unset: []string{"x-expires"}}, "both set and unset"},
		{durableWith(nil), Change{Durable: true, Finish: true}, "one after the other"},
		{durableWith(nil), Change{}, "no change was given"},
	} {
		q := newAlterable(t, TypeSettings{}, c.queue).queue()
		if _, _, err := Alter(q, c.change, TypeSettings{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v gets %v, want %q", c.change, err, c.want)
		}
	}
	if _, _, err := Alter(&state.Queue{Name: state.SessionPrefix + "x"}, Change{Durable: true}, TypeSettings{}); err == nil {
		t.Error("the queue of an MQTT session can be altered")
	}
}

func TestAdmittingNamesTheOptionsThatWork(t *testing.T) {
	q := newAlterable(t, TypeSettings{}, door.QueueDeclare{Arguments: door.Table{"x-message-ttl": int32(5), "own": "a"}}).queue()
	for want, d := range map[string]door.QueueDeclare{
		"--set x-max-priority=5 --unset x-message-ttl": {Arguments: door.Table{"x-max-priority": int8(5), "other": "b"}},
		"--type quorum --durable":                      durableWith(door.Table{"x-message-ttl": int64(5), queueType: "quorum"}),
		"":                                             {AutoDelete: true, Arguments: door.Table{"x-max-priority": int8(5)}},
	} {
		d.Name = "q"
		if got := Admitting(q, d, TypeSettings{}); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%+v is admitted by %q, want %q", d, got, want)
		}
	}
}

func TestArgumentsAreParsedByTheirKeys(t *testing.T) {
	for assignment, want := range map[string]any{
		"x-max-length=7": int64(7), "x-dead-letter-routing-key=7": "7", "x-dead-letter-exchange=true": "true", "x-dead-letter-exchange=": "",
		"x-single-active-consumer=true": true, "x-delayed-retry-multiplier=1.5": 1.5, "x-max-age=7D": "7D",
	} {
		key, text, _ := strings.Cut(assignment, "=")
		if got := ParseArgument(key, text); got != want {
			t.Errorf("%s is read as %#v", assignment, got)
		}
	}
}

func TestMistypedKeysAreNamed(t *testing.T) {
	q := newAlterable(t, TypeSettings{}, durableWith(door.Table{"x-message-ttl": int64(5)})).queue()
	c := Change{
		Set:   door.Table{"x-max-priorty": int64(5), "x-max-length": int64(5), "x-consumer-timeout": int64(5), "x-delayed-retry-min": int64(5)},
		Unset: []string{"x-mesage-ttl", "x-message-ttl"},
	}
	if got := c.UnknownKeys(q); len(got) != 2 || !strings.Contains(got[0], "x-max-priorty") || !strings.Contains(got[1], "x-mesage-ttl") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestAlterationKeepsToTheLimitsOfADeclaration(t *testing.T) {
	full := door.Table{"x-dead-letter-exchange": ""}
	for len(full) < bounds.MaxArgumentValues-1 {
		full[fmt.Sprint("key", len(full))] = true
	}
	const key = "x-dead-letter-routing-key"
	q := newAlterable(t, TypeSettings{}, durableWith(full)).queue()
	for _, c := range []struct {
		change  Change
		refusal string
	}{
		{Change{Set: door.Table{"a": true}}, ""},
		{Change{Set: door.Table{"a": true, "b": true}}, "1024 values"},
		{Change{Set: door.Table{"a": true, "b": true}, Unset: []string{"key1"}}, ""},
		{Change{Set: door.Table{key: strings.Repeat("k", 255)}}, ""},
		{Change{Set: door.Table{key: strings.Repeat("k", 256)}}, "255 bytes"},
	} {
		_, _, err := Alter(q, c.change, TypeSettings{})
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%v ends with %v, want %q", c.change, err, c.refusal)
		}
	}
}
