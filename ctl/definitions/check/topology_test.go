package check

import (
	"strings"
	"testing"

	"warren/metadata/state"
)

func TestQueuesOfExchangesAreNotImported(t *testing.T) {
	for _, name := range []string{"amq.delayed.x", "amq.history.x"} {
		r := file(t, cluster(t), `{"queues":[{"vhost":"/","name":"`+name+`","durable":true}]}`, Options{})
		if report := strings.Join(printed(&r.Report), "\n"); len(r.Commands) > 0 || !strings.Contains(report, "reserved") {
			t.Errorf("%s: %d commands, and the report\n%s", name, len(r.Commands), report)
		}
	}
}

func TestQueuesAndExchangesAreDurableUnlessTheFileSaysOtherwise(t *testing.T) {
	for key, want := range map[string]bool{``: true, `,"durable":null`: true, `,"durable":true`: true, `,"durable":false`: false} {
		s := cluster(t)
		r := file(t, s, `{"queues":[{"vhost":"/","name":"q"`+key+`}],"exchanges":[{"vhost":"/","name":"x","type":"topic"`+key+`}]}`, Options{})
		for _, cmd := range r.Commands {
			apply(t, s, cmd)
		}
		if q, exists := s.Queue("/", "q"); !exists || q.Durable != want || q.AutoDelete {
			t.Errorf("with %q the queue is %+v, want durable=%t", key, q, want)
		}
		if x, exists := s.Exchange("/", "x"); !exists || x.Durable != want || x.AutoDelete || x.Internal {
			t.Errorf("with %q the exchange is %+v, want durable=%t", key, x, want)
		}
	}
}

// An earlier release has made the queue transient from the same file. A node that loads the file at its start must still start.
func TestTransientQueueStaysWhenItsEntryOmitsDurable(t *testing.T) {
	s := cluster(t)
	apply(t, s, &state.DeclareQueue{Vhost: "/", Name: "q", Node: "a"})
	r := file(t, s, `{"queues":[{"vhost":"/","name":"q"}]}`, Options{})
	if lines := printed(&r.Report); len(r.Commands) > 0 || len(lines) != 1 || !strings.HasPrefix(lines[0], "ignored: queue 'q'") {
		t.Errorf("%d commands, and the report %q", len(r.Commands), lines)
	}
}

func TestQueueThatIsDownIsCompared(t *testing.T) {
	s := cluster(t)
	apply(t, s, &state.NodesDown{Nodes: []state.DownNode{{Node: "a", Incarnation: 1, Reason: state.ReasonFailure}}})
	if q, _ := s.Queue("/", "there"); q.Status != state.QueueDown {
		t.Fatalf("the queue is not down: %+v", q)
	}
	for arguments, differing := range map[string]int{`{}`: 0, `{"x-max-length":3}`: 1} {
		r := file(t, s, `{"queues":[{"vhost":"/","name":"there","arguments":`+arguments+`}]}`, Options{})
		if len(r.Differing) != differing || r.Report.Unchanged != 1-differing {
			t.Errorf("with the arguments %s, the report is %+v", arguments, r.Report)
		}
	}
}

func TestPolicyWithoutAPatternIsRefused(t *testing.T) {
	for key, commands := range map[string]int{``: 0, `"pattern":null,`: 0, `"pattern":"",`: 1} {
		value := key + `"definition":{"max-length":1}`
		for _, text := range []string{
			`{"policies":[{"vhost":"/","name":"p",` + value + `}]}`,
			`{"parameters":[{"vhost":"/","name":"p","component":"operator_policy","value":{` + value + `}}]}`,
		} {
			r := file(t, cluster(t), text, Options{})
			report := strings.Join(printed(&r.Report), "\n")
			if len(r.Commands) != commands || strings.Contains(report, "it has no pattern") != (commands == 0) {
				t.Errorf("%s: %d commands, and the report\n%s", text, len(r.Commands), report)
			}
		}
	}
}

func TestObjectsWithoutTheirNamesAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"queues":[{"vhost":"/"}]}`: "it has no name",
		`{"policies":[{"vhost":"/","pattern":"a","definition":{"max-length":1}}]}`:             "it has no name",
		`{"bindings":[{"vhost":"/","destination":"amq.topic","destination_type":"exchange"}]}`: "it has no source",
		`{"bindings":[{"vhost":"/","source":"amq.topic","destination_type":"exchange"}]}`:      "it has no destination",
	} {
		r := file(t, cluster(t), text, Options{})
		if report := strings.Join(printed(&r.Report), "\n"); len(r.Commands) > 0 || !strings.Contains(report, want) {
			t.Errorf("%s: %d commands, and the report\n%s", text, len(r.Commands), report)
		}
	}
}

func TestProtectionOfAnExistingQueueIsAChangeOrANote(t *testing.T) {
	s := cluster(t)
	apply(t, s, &state.DeclareQueue{Vhost: "/", Name: "brief", Durable: true, AutoDelete: true, Node: "a"})
	r := file(t, s, `{"queues":[{"vhost":"/","name":"there","protected_from_deletion":true},
		{"vhost":"/","name":"brief","auto_delete":true,"protected_from_deletion":true}]}`, Options{})
	if got := r.Report; len(r.Commands) != 1 || got.Changed != 1 || got.Ignored != 1 || got.Unchanged != 0 || got.Refused != 0 {
		t.Errorf("%d commands, and the report %+v", len(r.Commands), got)
	}
}
