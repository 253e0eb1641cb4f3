package harm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// step makes a command for the state to which it is applied.
type step func(t testing.TB, s *state.State) state.Command

func plain(cmd state.Command) step {
	return func(testing.TB, *state.State) state.Command { return cmd }
}

func queueWith(name string, args door.Table) step {
	return func(t testing.TB, _ *state.State) state.Command {
		d := door.QueueDeclare{Name: name, Durable: true, Arguments: args}
		cmd, err := declare.Queue("/", d, state.Owner{}, declare.Node{Name: brokertest.Self}, 0)
		must.Succeed(t, err)
		return cmd
	}
}

func exchangeWith(name string, args door.Table) step {
	return func(t testing.TB, _ *state.State) state.Command {
		cmd, err := declare.Exchange("/", door.ExchangeDeclare{Name: name, Type: "direct", Durable: true, Arguments: args}, false)
		must.Succeed(t, err)
		return cmd
	}
}

func policyFor(name, pattern string, priority int64, keys string) step {
	return func(t testing.TB, _ *state.State) state.Command {
		name, operator := strings.CutPrefix(name, "operator ")
		d, err := policy.Parse("{"+keys+"}", operator)
		must.Succeed(t, err)
		p := state.Policy{Vhost: "/", Name: name, Pattern: pattern, Priority: priority, ApplyTo: "all", Definition: d}
		return &state.SetPolicy{Policy: p, Operator: operator}
	}
}

func alter(name string, set door.Table, unset ...string) step {
	return func(t testing.TB, s *state.State) state.Command {
		q, _ := s.Queue("/", name)
		v, _ := s.Vhost("/")
		to, former, err := declare.Alter(q, declare.Change{Set: set, Unset: unset}, declare.TypeSettings{})
		must.Succeed(t, err)
		return &state.AlterQueue{
			Queue: q.ID, Vhost: "/", Name: name, To: to, FormerDeclarations: former, SeenAltered: q.Altered, SeenPolicies: v.PolicyVersion,
		}
	}
}

func binding(source, queue, key string) state.Binding {
	return state.Binding{Vhost: "/", Source: source, Kind: state.KindQueue, Destination: queue, RoutingKey: key, Arguments: []byte{0, 0, 0, 0}}
}

func bind(source, queue, key string) step {
	return plain(&state.Bind{Binding: binding(source, queue, key)})
}

func keep(messages uint64) *state.Deletion {
	return &state.Deletion{User: "ada", At: 1, Until: 2, Messages: messages, Counted: true}
}

func deleteQueue(name string, messages uint64) step {
	return plain(&state.DeleteQueue{Vhost: "/", Name: name, Keep: keep(messages)})
}

// undelete brings back the newest deletion of a queue, or with an empty name that of the virtual host.
func undelete(name string) step {
	return func(t testing.TB, s *state.State) state.Command {
		for _, kept := range slices.Backward(s.Tombstones()) {
			if name == "" {
				return &state.UndeleteVhost{Tombstone: kept.ID}
			}
			if q := kept.Queues[0].Queue; q.Name == name {
				v, _ := s.Vhost("/")
				return &state.UndeleteQueue{
					Deleted: state.KeptCopy{Tombstone: kept.ID, Queue: q.ID}, Vhost: "/", Name: name, As: q.Declaration(), SeenPolicies: v.PolicyVersion,
				}
			}
		}
		t.Fatalf("%q is not deleted", name)
		return nil
	}
}

func setParameter(component, name, value string) step {
	return plain(&state.SetParameter{Vhost: "/", Component: component, Name: name, Value: value})
}

func lettersTo(queue string, more door.Table) door.Table {
	args := door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
	for key, value := range more {
		args[key] = value
	}
	return args
}

func backlog(messages uint64) info.Figures {
	return info.Figures{
		Known: true, Messages: messages, MessagesReady: messages, MessagesPersistent: messages, MessageBytes: 10 * messages, MessageBytesReady: 10 * messages,
	}
}

type figuresByName = map[string]info.Figures

// scenario is a change of a cluster of three nodes. want has a part of each effect's line, in order. A queue without figures is empty.
type scenario struct {
	given, change []step
	figures       figuresByName
	want          []string
}

func (sc scenario) states(t *testing.T) (before, after *state.State) {
	t.Helper()
	brokertest.NewMetadata(t, "b", "c").View(func(s *state.State) { before = s.Clone() })
	for _, s := range sc.given {
		must.Succeed(t, before.TryInPlace(t.Context().Err, s(t, before)))
	}
	after = before.Clone()
	for _, s := range sc.change {
		must.Succeed(t, after.TryInPlace(t.Context().Err, s(t, after)))
	}
	return before, after
}

func (sc scenario) effects(t *testing.T) []info.Effect {
	t.Helper()
	before, after := sc.states(t)
	return Effects(before, after, func(q *state.Queue) info.Figures {
		if f, given := sc.figures[q.Name]; given {
			return f
		}
		return backlog(0)
	})
}

func run(t *testing.T, scenarios map[string]scenario) {
	for name, sc := range scenarios {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, e := range sc.effects(t) {
				got = append(got, string(e.Kind)+": "+e.Advice()+" ["+string(e.Undo)+"]")
			}
			if !slices.EqualFunc(got, sc.want, strings.Contains) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(sc.want, "\n"))
			}
		})
	}
}

func steps(all ...step) []step { return all }

func says(parts ...string) []string { return parts }

func TestLimits(t *testing.T) {
	q, full := queueWith("q", nil), figuresByName{"q": backlog(100)}
	limit := func(keys string) []step { return steps(policyFor("p", "^q", 0, keys)) }
	held := info.Figures{Known: true, Messages: 50, MessagesReady: 2, MessagesUnacknowledged: 48}
	limited := queueWith("q", door.Table{"x-max-length": int64(10)})
	stream := queueWith("q", door.Table{"x-queue-type": "stream"})
	run(t, map[string]scenario{
		"length":       {steps(q), limit(`"max-length":10`), full, says("drops: policy 'p' would drop up to 90 messages of queue 'q' because of max-length;")},
		"can replay":   {steps(q), limit(`"max-length":10`), full, says("[replay]")},
		"keeps none":   {steps(q), limit(`"max-length":10,"keep-removed":"none"`), full, says("[]")},
		"bytes":        {steps(q), limit(`"max-length-bytes":999`), full, says("up to 100 messages of queue 'q' because of max-length-bytes")},
		"enough room":  {steps(q), limit(`"max-length":100`), full, nil},
		"refusing":     {steps(q), limit(`"max-length":10,"overflow":"reject-publish"`), full, nil},
		"time to live": {steps(q), limit(`"message-ttl":1`), full, nil},
		"silent":       {steps(q), limit(`"max-length":10`), figuresByName{"q": {}}, says("an unknown number of messages of queue 'q'")},
		"operator":     {steps(q), steps(policyFor("operator o", "^", 0, `"max-length":99`)), full, says("operator policy 'o' would drop 1 message")},
		"several": {
			steps(q, queueWith("q2", nil)), limit(`"max-length":10`), figuresByName{"q": backlog(30), "q2": backlog(100)},
			says("up to 110 messages of queues 'q2', 'q'"),
		},
		"uncovered": {
			steps(q, policyFor("roomy", "^", 2, `"max-length":1000`), policyFor("tight", "^", 1, `"max-length":40`)),
			steps(plain(&state.ClearPolicy{Vhost: "/", Name: "roomy"})), full, says("the removal of policy 'roomy' would drop up to 60"),
		},
		"begins to drop": {
			steps(limited, policyFor("p", "^q", 0, `"overflow":"reject-publish"`)), limit(`"message-ttl":1`), full,
			says("drops: policy 'p' would drop up to 90", "from refusing publishes to drop-head"),
		},
		"held":           {steps(limited), limit(`"max-length":5`), figuresByName{"q": held}, says("up to 45 messages of queue 'q' because of max-length, if consumers")},
		"held, not less": {steps(limited), limit(`"max-length":20`), figuresByName{"q": held}, nil},
		"dead letters": {
			steps(queueWith("q", lettersTo("dead", nil)), queueWith("dead", nil)), limit(`"max-length":10`), full,
			says("dead-letters: policy 'p' would dead-letter up to 90 messages of queue 'q' to queue 'dead'"),
		},
		"shared target": {
			steps(queueWith("q", lettersTo("dead", nil)), queueWith("q2", lettersTo("dead", nil)), queueWith("dead", door.Table{"x-max-length": int64(100)})),
			limit(`"max-length":10`), figuresByName{"q": backlog(60), "q2": backlog(60), "dead": backlog(7)},
			says("drops: policy 'p' would drop up to 7 messages of queue 'dead'", "dead-letters: "),
		},
		"expiry": {
			steps(q), limit(`"expires":5000`), full,
			says("deletes: policy 'p' would delete up to 100 messages together with queue 'q', unless a consumer comes within 5000 ms"),
		},
		"expiry in use": {steps(q), limit(`"expires":5000`), figuresByName{"q": {Known: true, Messages: 3, Consumers: 1}}, nil},
		"expiry, empty": {steps(q), limit(`"expires":5000`), nil, nil},
		"stream's age":  {steps(stream), limit(`"max-age":"1h"`), full, says("up to 100 messages of stream 'q' because of max-age")},
		"stream's size": {steps(stream), limit(`"max-length-bytes":1000`), full, says("because of max-length-bytes")},
		"stream fits":   {steps(stream), limit(`"max-length-bytes":100000`), full, nil},
	})
}

// The broker drops a dead letter that returns to a queue which it has left, unless a consumer has rejected it on the way.
func TestOverflowIntoALoopOfRetriesIsDropped(t *testing.T) {
	work, limit := queueWith("work", lettersTo("retry", nil)), steps(policyFor("p", "^work", 0, `"max-length":10`))
	retryTo := func(target string) step {
		return queueWith("retry", lettersTo(target, door.Table{"x-message-ttl": int64(5000)}))
	}
	const moved = "dead-letters: policy 'p' would dead-letter up to 90 messages of queue 'work' to queue 'retry'"
	full := figuresByName{"work": backlog(100)}
	run(t, map[string]scenario{
		"a loop": {
			steps(work, retryTo("work")), limit, full,
			says("drops: policy 'p' would drop up to 90 messages of queue 'retry', because they arrive as dead letters, expire, and", moved),
		},
		"a chain":     {steps(work, retryTo("parked"), queueWith("parked", nil)), limit, full, says(moved)},
		"a consumer":  {steps(work, retryTo("work")), limit, figuresByName{"work": backlog(100), "retry": {Known: true, Consumers: 1}}, says(moved)},
		"a retention": {steps(work, queueWith("retry", door.Table{"x-message-ttl": int64(5000)})), limit, full, says(moved)},
	})
}

// The queue is empty, and its former master on node b may still have its messages.
func TestMessagesThatMayReturnAreAtRisk(t *testing.T) {
	missing, more := info.Figures{Known: true, Lost: 2000}, info.Figures{Known: true, Lost: 2000, LostMore: true}
	holder := func(_ testing.TB, s *state.State) state.Command {
		q, _ := s.Queue("/", "q")
		b, _ := s.Node("b")
		return &state.ReadmitCopy{Queue: q.ID, Node: "b", Incarnation: b.Incarnation}
	}
	given := steps(queueWith("q", lettersTo("dead", nil)), queueWith("dead", nil), holder)
	plainGiven := steps(queueWith("q", nil), holder)
	limit := func(keys string) []step { return steps(policyFor("p", "^q", 0, keys)) }
	run(t, map[string]scenario{
		"length": {plainGiven, limit(`"max-length":500`), figuresByName{"q": missing},
			says("up to 1,500 messages of queue 'q' because of max-length (it has 0 now, and 2000 messages may still return from b); start b")},
		"bytes":     {plainGiven, limit(`"max-length-bytes":500`), figuresByName{"q": missing}, says("drops: ")},
		"uncounted": {plainGiven, limit(`"max-length":500`), figuresByName{"q": more}, says("an unknown number of messages of")},
		"expiry":    {plainGiven, limit(`"expires":1000`), figuresByName{"q": missing}, says("delete up to 2,000 messages")},
		"deletion":  {plainGiven, steps(deleteQueue("q", 0)), figuresByName{"q": missing}, says("delete up to 2,000 messages")},
		"route": {given, steps(alter("q", nil, "x-dead-letter-exchange", "x-dead-letter-routing-key")), figuresByName{"q": missing},
			says("routes: the alteration would end the route")},
	})
}

func TestCopies(t *testing.T) {
	const safe = `"ha-mode":"all","ha-min-in-sync":2,"ha-promote-on-failure":"when-synced","ha-sync-mode":"automatic"`
	mirrored := steps(policyFor("ha", "^", 0, safe), queueWith("q", nil))
	over := func(keys string) []step { return steps(policyFor("p", "^q", 1, keys)) }
	queues := steps(queueWith("q", nil), queueWith("q-empty", nil), queueWith("q-silent", nil), queueWith("other", nil))
	lengths := figuresByName{"q": backlog(3), "q-silent": {}, "other": backlog(9)}
	run(t, map[string]scenario{
		"displaced": {mirrored, over(`"message-ttl":1`), nil, says("copies: policy 'p' would weaken queue 'q': the copies go from 3 to 1, " +
			"ha-min-in-sync goes from 2 to 1; only one policy applies to each queue, so repeat the keys of policy 'ha'")},
		"rules":       {mirrored, over(`"ha-mode":"all","ha-min-in-sync":2`), nil, says("automatic to manual, ha-promote-on-failure goes from when-synced to always")},
		"repeated":    {mirrored, over(safe + `,"message-ttl":1`), nil, nil},
		"no nodes":    {mirrored, over(`"ha-mode":"nodes","ha-params":["x"]`), nil, says("ha-params names no node of this cluster")},
		"early":       {mirrored, over(safe + `,"confirm-when":"stored-or-consumed"`), nil, says("before it acknowledges [")},
		"still early": {append(over(`"confirm-when":"stored-or-consumed"`), queueWith("q", nil)), over(`"confirm-when":"stored-or-consumed","expires":9`), nil, nil},
		"type": {steps(queueWith("q", door.Table{"x-queue-type": "quorum"})), steps(alter("q", door.Table{"x-queue-type": "classic"})), nil,
			says("copies: the alteration would weaken queue 'q': the copies go from 3 to 1; set a policy with ha-mode", "transient messages")},
		"manual": {queues, over(`"ha-mode":"all"`), lengths,
			says("unsynchronised: policy 'p' would leave up to 3 messages of queue 'q' with only one copy", "an unknown number of messages of queue 'q-silent'")},
		"automatic":  {queues, over(`"ha-mode":"all","ha-sync-mode":"automatic"`), lengths, nil},
		"one wanted": {queues, over(`"ha-mode":"exactly","ha-params":1`), lengths, nil},
	})
}

func TestOrderedGroupsWithAnUnsynchronisedBacklog(t *testing.T) {
	q, lengths := steps(queueWith("q", nil)), figuresByName{"q": backlog(3)}
	grouped := func(keys string) []step {
		return steps(policyFor("p", "^", 0, `"ha-mode":"all","group-by":"routing-key",`+keys))
	}
	run(t, map[string]scenario{
		"manual":    {q, grouped(`"group-mode":"ordered"`), lengths, says("deliver nothing until the backlog has returned", "unsynchronised: ")},
		"automatic": {q, grouped(`"group-mode":"ordered","ha-sync-mode":"automatic"`), lengths, nil},
		"fair":      {q, grouped(`"group-mode":"fair"`), lengths, says("unsynchronised: ")},
	})
}

func TestAlterations(t *testing.T) {
	classicOnly := func(keys string) step {
		return func(t testing.TB, s *state.State) state.Command {
			set := policyFor("p", "^", 0, keys)(t, s).(*state.SetPolicy)
			set.Policy.ApplyTo = policy.ApplyToClassic
			return set
		}
	}
	q, quorum := queueWith("q", nil), door.Table{"x-queue-type": "quorum"}
	keeping := lettersTo("dead", door.Table{"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	letters, noLetters := steps(queueWith("q", lettersTo("dead", nil)), queueWith("dead", nil)), alter("q", nil, "x-dead-letter-exchange", "x-dead-letter-routing-key")
	run(t, map[string]scenario{
		"lost key": {steps(classicOnly(`"message-ttl":5`), q), steps(alter("q", quorum)), nil, says("copies: the alteration would take message-ttl 5 from")},
		"replaced key": {steps(classicOnly(`"message-ttl":5,"queue-mode":"lazy"`), q),
			steps(alter("q", door.Table{"x-queue-type": "quorum", "x-message-ttl": int64(5)})), nil, nil},
		"gained limit": {steps(classicOnly(`"message-ttl":5,"ha-mode":"all","ha-sync-mode":"automatic"`), queueWith("q", quorum)),
			steps(alter("q", door.Table{"x-queue-type": "classic"})), nil, says("copies: the alteration would give message-ttl 5 to", "less strict", "transient")},
		"typo":        {letters, steps(alter("q", door.Table{"x-dead-letter-exchange": "typo"})), nil, says("routes: the alteration would end the route for the dead letters of queue 'q': exchange 'typo' does not exist")},
		"no letters":  {letters, steps(noLetters), figuresByName{"q": backlog(9)}, says("routes: ")},
		"while empty": {letters, steps(noLetters), nil, says("note: the alteration would end the route")},
		"waiting letters": {steps(queueWith("q", keeping), queueWith("dead", nil)), steps(alter("q", nil, "x-dead-letter-strategy")),
			figuresByName{"q": {Known: true, Messages: 2, MessagesDLX: 2}}, says("routes: the alteration would end the route or the guarantee for the waiting")},
		"no effect": {steps(policyFor("p", "^", 0, `"max-length":10`), q), steps(alter("q", door.Table{"x-max-length": int64(99), "x-max_length": int64(1)})), nil,
			says("x-max_length has no effect", "max-length 10 wins")},
		"raised after its sources": {
			steps(queueWith("q", lettersTo("dead", nil)), queueWith("dead", door.Table{"x-max-length": int64(1)})),
			steps(alter("q", door.Table{"x-max-length": int64(40)}), alter("dead", door.Table{"x-max-length": int64(40)})), figuresByName{"q": backlog(45)},
			says("drop up to 4 messages of queue 'dead'", "dead-letters: "),
		},
	})
}

func TestOverruledNamesTheLoserOfEachConflict(t *testing.T) {
	_, s := scenario{given: steps(
		policyFor("p", "q", 0, `"max-length":10,"message-ttl":2,"expires":9,"dead-letter-exchange":"x","max-length-bytes":3`),
		queueWith("q", door.Table{"x-max-length": int64(500), "x-message-ttl": int64(1), "x-expires": int64(9), "x-dead-letter-exchange": ""}),
	)}.states(t)
	q, _ := s.Queue("/", "q")
	if got, want := Overruled(q), []string{"message-ttl", "x-max-length", "dead-letter-exchange"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSettingsAreTheEffectiveOnes(t *testing.T) {
	before, after := scenario{
		given:  steps(policyFor("p", "^", 0, `"max-length":10`), queueWith("q", nil)),
		change: steps(alter("q", door.Table{"x-max-length": int64(99), "x-max-priority": int64(5)})),
	}.states(t)
	got := Settings(before.Queues()[0], after.Queues()[0], after.Nodes())
	for _, want := range []info.SettingChange{{Name: "max-length", Before: "10", After: "10"}, {Name: "max-priority", After: "5"}} {
		if !slices.Contains(got, want) {
			t.Errorf("%v lacks %v", got, want)
		}
	}
}

func TestMessagesThatAnOlderNodeLeavesInMemoryAreCounted(t *testing.T) {
	before, after := scenario{given: steps(queueWith("q", nil)), change: steps(alter("q", door.Table{"x-queue-type": "quorum"}))}.states(t)
	for want, features := range map[bool][]string{true: nil, false: state.SupportedFeatures()} {
		c := &comparison{before: before, nodes: []*state.Node{{Name: brokertest.Self, Versions: state.Versions{Features: features}}}}
		c.figures = func(*state.Queue) info.Figures { return info.Figures{Known: true, Messages: 9, MessagesPersistent: 2} }
		notes := strings.Join(c.consequences(&queueChange{before: before.Queues()[0], after: after.Queues()[0]}), "\n")
		if strings.Contains(notes, "do not write the 7 messages") != want {
			t.Errorf("with the features %q, the notes are %q", features, notes)
		}
	}
}

func TestRoutes(t *testing.T) {
	own := func(name string) step { return queueWith(name, door.Table{"x-dead-letter-exchange": "dlx"}) }
	shared := steps(exchangeWith("dlx", nil), own("a"), own("b"), queueWith("a.dead", nil), queueWith("b.dead", nil), bind("dlx", "a.dead", "a"), bind("dlx", "b.dead", "b"))
	alternate := steps(exchangeWith("in", nil), exchangeWith("rest", nil), queueWith("q", nil), bind("rest", "q", "k"), policyFor("ae", "^in$", 0, `"alternate-exchange":"rest"`))
	unbind := func(source, queue, key string) []step {
		return steps(plain(&state.Unbind{Binding: binding(source, queue, key)}))
	}
	byPolicy := steps(queueWith("q", nil), queueWith("dead", nil), policyFor("dl", "^q", 0, `"dead-letter-exchange":"","dead-letter-routing-key":"dead"`))
	run(t, map[string]scenario{
		"target deleted": {byPolicy, steps(deleteQueue("dead", 0)), nil, says("routes: the change would end the route for the dead letters of queue 'q': queue 'dead' does not exist afterwards")},
		"target expires": {byPolicy, steps(policyFor("x", "^dead", 0, `"expires":9`)), nil,
			says("routes: the new expiry of an unused queue would end the route for the dead letters of queue 'q'")},
		"target in use":   {byPolicy, steps(policyFor("x", "^dead", 0, `"expires":9`)), figuresByName{"dead": {Known: true, Consumers: 1}}, nil},
		"back to itself":  {steps(exchangeWith("dlx", nil), own("a"), bind("dlx", "a", "a")), unbind("dlx", "a", "a"), nil, says("routes: ")},
		"both deleted":    {byPolicy, steps(deleteQueue("dead", 0), deleteQueue("q", 0)), nil, nil},
		"displaced":       {byPolicy, steps(policyFor("p", "^q", 1, `"message-ttl":1`)), nil, says("routes: policy 'p' would end the route for the dead letters of queue 'q'")},
		"one key unbound": {shared, unbind("dlx", "a.dead", "a"), nil, says("the dead letters of queue 'a': exchange 'dlx' has no route for some or all")},
		"old dead end":    {append(shared, own("c")), steps(deleteQueue("b.dead", 0)), nil, says("of queue 'b':")},
		"plain unbinding": {steps(exchangeWith("x", nil), queueWith("q", nil), bind("x", "q", "k")), unbind("x", "q", "k"), nil, nil},
		"exchange deleted": {shared, steps(plain(&state.DeleteExchange{Vhost: "/", Name: "dlx"})), nil,
			says("the bindings of queues 'a.dead', 'b.dead' to the deleted exchange 'dlx'", "queues 'a', 'b': exchange 'dlx' does not exist afterwards")},
		"alternate displaced": {alternate, steps(policyFor("ha", "^in", 1, `"ha-mode":"all"`)), nil,
			says("routes: policy 'ha' would end the route for the unroutable messages of exchange 'in': there is no alternate-exchange; only one policy")},
		"alternate unbound": {alternate, unbind("rest", "q", "k"), nil, says("of exchange 'in': exchange 'rest' leads to no queue")},
		"new dead end": {steps(queueWith("q", nil)), steps(policyFor("p", "^q", 0, `"dead-letter-exchange":"dlx"`)), nil,
			says("note: queue 'q': the dead letters have no route: exchange 'dlx' does not exist")},
	})
}

func TestDeletions(t *testing.T) {
	q, full := steps(queueWith("q", nil)), figuresByName{"q": backlog(5)}
	shovel := func(uri string) []step {
		value := `{"src-uri":"` + uri + `","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"q"}`
		return steps(queueWith("shovel: s -> (local):/", nil), setParameter(parameter.ComponentShovel, "s", value))
	}
	clear := func(component, name string) []step {
		return steps(plain(&state.ClearParameter{Vhost: "/", Component: component, Name: name}))
	}
	hold := func(component, name, value string) step {
		return plain(&state.SetParameter{Vhost: "/", Component: component, Name: name, Value: value, Held: true})
	}
	federated := func(more string) []step {
		return steps(exchangeWith("orders", nil), setParameter(parameter.ComponentUpstream, "shop", `{"uri":"amqp://far.invalid"`+more+`}`),
			policyFor("fed", "^orders$", 0, `"federation-upstream":"shop"`))
	}
	const ends = "would end the federation of exchange 'orders' from upstream 'shop'"
	run(t, map[string]scenario{
		"empty":     {q, steps(deleteQueue("q", 0)), nil, nil},
		"messages":  {q, steps(deleteQueue("q", 0)), full, says("deletes: the change would delete up to 5 messages together with queue 'q' [undelete]")},
		"for good":  {q, steps(plain(&state.DeleteQueue{Vhost: "/", Name: "q", Permanent: true})), full, says("queue 'q' []")},
		"transient": {q, steps(deleteQueue("q", 0)), figuresByName{"q": {Known: true, Messages: 5}}, says("queue 'q' []")},
		"consumers": {q, steps(deleteQueue("q", 0)), figuresByName{"q": {Known: true, Consumers: 1}}, says("deletes: the change would cancel the consumers")},
		"vhost":     {q, steps(plain(&state.DeleteVhost{Name: "/"})), full, says("[undelete-vhost]")},
		"local shovel": {shovel("amqp://"), clear(parameter.ComponentShovel, "s"), figuresByName{"shovel: s -> (local):/": backlog(7)},
			says("up to 7 messages together with queue 'shovel: s -> (local):/' [undelete]")},
		"idle shovel":   {shovel("amqp://"), clear(parameter.ComponentShovel, "s"), figuresByName{"shovel: s -> (local):/": {Known: true, Consumers: 1}}, nil},
		"remote shovel": {shovel("amqp://far.invalid"), clear(parameter.ComponentShovel, "s"), nil, says("an unknown number of messages that wait at the source of shovel 's'")},
		"held shovel": {append(shovel("amqp://far.invalid"), hold(parameter.ComponentShovel, "s", `{"src-uri":"amqp://far.invalid","src-exchange":"x","dest-uri":"amqp://"}`)),
			clear(parameter.ComponentShovel, "s"), nil, nil},
		"held upstream": {append(federated(""), hold(parameter.ComponentUpstream, "shop", `{"uri":"amqp://far.invalid"}`)),
			clear(parameter.ComponentUpstream, "shop"), nil, says(ends)},
		"link displaced": {federated(""), steps(policyFor("all", "^", 1, `"ha-mode":"all"`)), nil, says("routes: policy 'all' " + ends)},
		"upstream cleared": {federated(""), clear(parameter.ComponentUpstream, "shop"), nil,
			says("deletes: the change would delete an unknown number of messages that wait at upstream 'shop' for exchange 'orders'", ends)},
		"displaced earlier": {
			append(federated(""), policyFor("all", "^", 1, `"ha-mode":"all"`), plain(&state.NoteSource{
				Vhost: "/", Component: parameter.ComponentUpstream, Name: "shop",
				Source: state.JobSource{Value: `{"uri":"amqp://far.invalid"}`, Exchange: "orders"},
			})),
			steps(plain(&state.ClearPolicy{Vhost: "/", Name: "fed"})), nil, says("messages that wait at upstream 'shop' for exchange 'orders'"),
		},
		"buffer stays":    {federated(`,"resource-cleanup-mode":"never"`), clear(parameter.ComponentUpstream, "shop"), nil, says(ends)},
		"upstream edited": {federated(""), federated(`,"max-hops":2`)[1:2], nil, nil},
	})
}

func TestUndeletions(t *testing.T) {
	retry := queueWith("retry", lettersTo("jobs", door.Table{"x-message-ttl": int64(5000)}))
	jobs, short := queueWith("jobs", lettersTo("retry", nil)), queueWith("jobs", door.Table{"x-max-length": int64(600)})
	both := steps(jobs, retry, deleteQueue("jobs", 3), deleteQueue("retry", 500))
	vhost := func(messages uint64, queues ...step) []step {
		return append(queues, plain(&state.DeleteVhost{Name: "/", Keep: keep(messages)}))
	}
	run(t, map[string]scenario{
		"target is deleted": {both, steps(undelete("retry")), nil, says("drops: the undeletion would drop up to 500 messages of queue 'retry', " +
			"because they may be due and have no route: queue 'jobs' does not exist; undelete queue 'jobs' first [replay-expired]")},
		"target first":   {both, steps(undelete("jobs")), nil, nil},
		"target is back": {append(both, undelete("jobs")), steps(undelete("retry")), nil, nil},
		"empty":          {steps(retry, deleteQueue("retry", 0)), steps(undelete("retry")), nil, nil},
		"own times to live": {steps(queueWith("jobs", nil), queueWith("retry", lettersTo("jobs", nil)), deleteQueue("jobs", 0), deleteQueue("retry", 500)),
			steps(undelete("retry")), nil, says("undelete queue 'jobs' first")},
		"only expires": {steps(queueWith("q", door.Table{"x-message-ttl": int64(1)}), deleteQueue("q", 5)), steps(undelete("q")), nil, nil},
		"target is full": {steps(short, retry, deleteQueue("retry", 500)), steps(undelete("retry")), figuresByName{"jobs": backlog(300)},
			says("would drop up to 200 messages of queue 'jobs', because arriving dead letters exceed the length limit")},
		"target has room": {steps(short, retry, deleteQueue("retry", 500)), steps(undelete("retry")), figuresByName{"jobs": backlog(100)}, nil},
		"target refuses": {steps(queueWith("jobs", door.Table{"x-max-length": int64(100), "x-overflow": "reject-publish"}), retry, deleteQueue("retry", 500)),
			steps(undelete("retry")), nil, says("up to 400 messages of queue 'retry', which are dead letters that the full queue 'jobs' refuses")},
		"new policy": {steps(queueWith("q", nil), deleteQueue("q", 5), policyFor("p", "^q", 0, `"max-length":1`)), steps(undelete("q")), nil,
			says("up to 4 messages of queue 'q' because of max-length; set a policy of a higher priority")},
		"vhost, full target": {vhost(700, short, retry), steps(undelete("")), nil, says("up to 100 messages of queue 'jobs'")},
		"vhost with room":    {vhost(600, short, retry), steps(undelete("")), nil, nil},
		"vhost, no target":   {vhost(5, retry), steps(undelete("")), nil, says("queue 'jobs' does not exist; add the virtual host")},
	})
}

func TestPoliciesThatDoNotApplyAsMeant(t *testing.T) {
	q := queueWith("q", nil)
	run(t, map[string]scenario{
		"wins a tie":  {steps(q, policyFor("b", "^", 0, `"expires":9`)), steps(policyFor("a", "^q", 0, `"expires":9`)), nil, says("tie: policy 'a': policy 'b' also has priority 0 and matches queue 'q'; 'a' applies")},
		"loses a tie": {steps(q, policyFor("b", "^", 0, `"expires":9`)), steps(policyFor("c", "^q", 0, `"expires":9`)), nil, says("'b' applies")},
		"no overlap":  {steps(q, policyFor("b", "^", 0, `"expires":9`)), steps(policyFor("c", "^r", 0, `"expires":9`)), nil, nil},
		"passed over": {steps(q), steps(policyFor("p", "^", 0, `"delivery-limit":1`)), nil, says("passed-over: policy 'p': it is passed over for queue 'q'")},
		"unmet":       {nil, steps(policyFor("p", "^", 0, `"ha-mode":"exactly","ha-params":4,"ha-min-in-sync":4`)), nil, says("its queues refuse every publish")},
		"no queue yet": {nil, steps(policyFor("p", "^", 0, `"dead-letter-exchange":"","dead-letter-routing-key":"failed"`)), nil,
			says("policy 'p': its dead letters have no route: queue 'failed' does not exist")},
	})
}

func TestOnlyTheSenderIsLockedOut(t *testing.T) {
	permit := func(read string) step {
		return plain(&state.SetPermission{Permission: state.Permission{User: "ada", Vhost: "/", Read: read}})
	}
	given := steps(plain(&state.PutUser{User: state.User{Name: "ada", Tags: []string{"administrator"}, PasswordHash: []byte("x")}}), permit("a"))
	for want, change := range map[string]step{
		"would delete user 'ada', who":         plain(&state.DeleteUser{Name: "ada"}),
		"would remove the tag administrator":   plain(&state.SetUserTags{Name: "ada"}),
		"would remove the password":            plain(&state.SetUserPassword{Name: "ada"}),
		"would remove the permissions of user": plain(&state.ClearPermission{User: "ada", Vhost: "/"}),
		"":                                     permit(".*"),
	} {
		effects, got := scenario{given: given, change: steps(change)}.effects(t), ""
		own := WithLockouts(effects, "ada")
		if len(own) != 1 {
			t.Fatalf("the sender is told %v, want one effect", own)
		}
		if own[0].Kind == info.EffectLockout {
			got = own[0].Predicted()
		}
		if len(effects) != 1 || effects[0].Kind.IsLoss() || !strings.Contains(got, want) || (got == "") != (want == "") || WithLockouts(effects, "bob")[0].Kind.IsLoss() {
			t.Errorf("the effects are %v, and the lockouts %q; want %q", effects, got, want)
		}
	}
	both := []info.Effect{{Kind: info.EffectRights, Verb: "delete", Objects: []info.AffectedObject{{Name: "ada"}, {Name: "bob"}}}}
	if got := WithLockouts(both, "ada"); len(got) != 2 || !slices.Equal(got[1].Names(), []string{"bob"}) {
		t.Errorf("the deletion of the sender and another user has the effects %v", got)
	}
}

func TestOnlyTheQueuesThatMatterAreCounted(t *testing.T) {
	before, after := scenario{
		given:  steps(queueWith("q", nil), queueWith("other", nil), queueWith("ttl", nil)),
		change: steps(policyFor("p", "^q", 0, `"max-length":1`), policyFor("t", "^ttl", 0, `"message-ttl":1`)),
	}.states(t)
	Effects(before, after, func(q *state.Queue) info.Figures {
		if q.Name != "q" {
			t.Errorf("the master of queue '%s' is asked", q.Name)
		}
		return backlog(5)
	})
}

func TestBlameNamesThePolicyAndTheOperatorPolicy(t *testing.T) {
	e := scenario{
		given: steps(queueWith("q", nil)), figures: figuresByName{"q": backlog(5)},
		change: steps(policyFor("p", "^", 0, `"message-ttl":1`), policyFor("operator o", "^", 0, `"max-length":1`)),
	}.effects(t)[0]
	if !IsCausedBy(e, "/", "p", false) || !IsCausedBy(e, "/", "o", true) || IsCausedBy(e, "/", "o", false) || IsCausedBy(e, "other", "p", false) {
		t.Errorf("the cause is %q", e.Cause)
	}
}

func TestStandInDoesNotChangeTheCountOfSingleCopies(t *testing.T) {
	m := brokertest.NewMetadata(t, "b", "c")
	m.SetPolicy("^q", `{"ha-mode":"exactly","ha-params":2}`)
	q := *m.StandIn(m.Declare("q", brokertest.Self, "b").ID)
	master, _ := q.Member(q.Master)
	q.Members = []state.Member{master, {Node: "c", State: state.MemberUp, Temporary: true}}
	if waitsForSyncQueue(&q) {
		t.Error("a stand-in counts as a mirror that waits for sync_queue")
	}
	q.Members = []state.Member{master, {Node: "b", State: state.MemberUp}, {Node: "c", State: state.MemberUp, Temporary: true, AutoSync: true}}
	if !waitsForSyncQueue(&q) {
		t.Error("a stand-in that was once synchronised hides a mirror that waits for sync_queue")
	}
}

// BenchmarkEffects tries a change and finds its effects in a virtual host with many queues, all of which have a dead letter exchange.
func BenchmarkEffects(b *testing.B) {
	const queues = 10_000
	var s *state.State
	brokertest.NewMetadata(b, "b", "c").View(func(now *state.State) { s = now.Clone() })
	for i := range queues {
		must.Succeed(b, s.TryInPlace(b.Context().Err, queueWith(fmt.Sprint("q", i), lettersTo("q0", nil))(b, s)))
	}
	for name, change := range map[string]step{
		"policy for all": policyFor("p", "^", 0, `"max-length":1000`), "policy for one": policyFor("p", "^q7$", 0, `"max-length":1000`),
		"alteration": alter("q7", door.Table{"x-max-length": int64(1000)}), "deletion": deleteQueue("q7", 0),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				after, err := state.Try(s, b.Context().Err, change(b, s))
				must.Succeed(b, err)
				Effects(s, after, func(*state.Queue) info.Figures { return backlog(5) })
			}
		})
	}
}
