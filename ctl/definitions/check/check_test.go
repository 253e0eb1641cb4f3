package check

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/metadata/state"
)

// cluster is the metadata of nodes a and b, with a queue and the user guest.
func cluster(t *testing.T) *state.State {
	t.Helper()
	s := state.New()
	for _, cmd := range []state.Command{
		&state.InitCluster{ID: "id", User: "guest", PasswordHash: state.HashPassword([4]byte{1}, "guest")},
		&state.NodeUp{Node: "a", Incarnation: 1}, &state.NodeUp{Node: "b", Incarnation: 1},
		&state.DeclareQueue{Vhost: "/", Name: "there", Durable: true, Node: "a"},
	} {
		apply(t, s, cmd)
	}
	return s
}

func apply(t *testing.T, s *state.State, cmd state.Command) {
	t.Helper()
	if p := state.BeginPreparation(cmd, s); p != nil {
		var err error
		if cmd, err = p.Complete(func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	data, err := state.Encode(cmd, state.Request{})
	if err != nil {
		t.Fatal(err)
	}
	if r, _ := s.Apply(s.Index()+1, data); r.Err != nil {
		t.Fatalf("%T: %v", cmd, r.Err)
	}
}

func file(t *testing.T, s *state.State, text string, o Options) Result {
	t.Helper()
	all, err := definitions.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	o.Hash = func(password string) ([]byte, error) { return state.HashPassword([4]byte{2}, password), nil }
	return File(all, s, o)
}

func printed(r *admin.ImportReport) (lines []string) {
	for _, l := range r.Lines {
		lines = append(lines, l.String())
	}
	return lines
}

// Each case is one file, and the lines of its report: what an operator reads.
func TestLines(t *testing.T) {
	s := cluster(t)
	for _, tc := range []struct {
		name, file string
		o          Options
		want       []string
	}{
		{"nothing to tell", `{"vhosts":[{"name":"v"}],"exchanges":[{"name":"x","vhost":"v","type":"topic"}],"queues":[{"name":"q","vhost":"v"}],
			"bindings":[{"source":"x","vhost":"v","destination":"q","destination_type":"queue","routing_key":"k"}]}`, Options{}, nil},
		{"what federation left", `{"exchanges":[{"name":"federation: x -> y B","vhost":"/","type":"x-federation-upstream"}],
			"queues":[{"name":"federation: x -> y","vhost":"/","durable":true}]}`, Options{}, []string{
			"ignored: exchange 'federation: x -> y B' in vhost '/': a federation link created it for itself (nothing: a link that still runs creates it again)",
			"ignored: queue 'federation: x -> y' in vhost '/': a federation link created it for itself (nothing: a link that still runs creates it again)"}},
		{"policies of 3.12", `{"policies":[{"vhost":"/","name":"p","pattern":".","apply-to":"classic_queues","priority":0,
			"definition":{"ha-mode":"all","federation-upstream-set":"all","consumer-timeout":5000}}]}`, Options{}, nil},
		{"nodes that there are not", `{"policies":[{"vhost":"/","name":"p","pattern":".","definition":{"ha-mode":"nodes","ha-params":["old1","old2","a"]}}]}`,
			Options{MapNodes: map[string]string{"old1": "b"}}, []string{
				"ignored: policy 'p' in vhost '/': it puts mirrors on old2, which this cluster does not have (say which nodes take their place: --map-node old2=NAME)"}},
		{"a queue that differs", `{"queues":[{"name":"there","vhost":"/","durable":true,"arguments":{"x-max-length":5}}]}`, Options{}, []string{
			"ignored: queue 'there' in vhost '/': it exists with other properties, and stays as it is: inequivalent arg 'x-max-length' for queue 'there' in vhost '/': " +
				"received the value '5' of type 'long' but current is none ('rabbitmqctl alter_queue' or 'warren apply' changes a queue in place)"}},
		{"a user that differs", `{"users":[{"name":"guest","password":"guest","tags":"administrator"},{"name":"guest","password":"other","tags":""}]}`, Options{}, []string{
			"changed: user 'guest': it exists, and gets the imported password and tags"}},
		{"a limit without a number", `{"users":[{"name":"u","limits":{"max-connections":null}},{"name":"v","limits":[]}]}`, Options{}, []string{
			"refused: user 'u': max-connections should be a number, actually was null (correct it in the file)"}},
		{"a file of one vhost", `{"queues":[{"name":"q"},{"name":"r"}]}`, Options{}, []string{
			"refused: queue 'q': it names no vhost, nor do 1 other entry (the file was exported from a single vhost: name it with --vhost NAME, or in the path definitions/NAME)"}},
		{"the same, and its vhost", `{"queues":[{"name":"q"},{"name":"r"}]}`, Options{VHost: "/"}, nil},
		{"a binding without a queue", `{"bindings":[{"source":"amq.topic","vhost":"/","destination":"gone","destination_type":"queue","routing_key":"k"}]}`, Options{}, []string{
			"ignored: binding from exchange 'amq.topic' to queue 'gone' with key 'k' in vhost '/': there is no queue 'gone' in vhost '/' (add it to the file, or bind it again where it is declared)"}},
	} {
		if r := file(t, s, tc.file, tc.o); !slices.Equal(printed(&r.Report), tc.want) {
			t.Errorf("%s:\n%s\nwant\n%s", tc.name, strings.Join(printed(&r.Report), "\n"), strings.Join(tc.want, "\n"))
		}
	}
}

const tenFaults = `{"users":[{"name":"u","password_hash":"!"},{"name":"w","tags":17}],
	"permissions":[{"user":"nobody","vhost":"/","configure":"","write":"","read":""},{"user":"guest","vhost":"/","configure":"(","write":"","read":""}],
	"parameters":[{"component":"sharding","vhost":"/","name":"s","value":{}}],
	"policies":[{"vhost":"/","name":"p","pattern":".","definition":{"ha-mode":"all","shards-per-node":2}},{"vhost":"/","name":"r","pattern":"(","definition":{"max-length":1}}],
	"exchanges":[{"name":"x","vhost":"/","type":"x-jms-topic"}],
	"queues":[{"name":"q","vhost":"/","durable":true,"arguments":{"x-max-priority":1000}},{"name":"q2","vhost":"/nowhere"},{"name":"fine","vhost":"/"}],
	"bindings":[{"source":"x","vhost":"/","destination":"fine","destination_type":"queue"}]}`

// A file with ten faults shows ten, and nothing of it is imported; or everything else, if that is wanted.
func TestTenFaults(t *testing.T) {
	s := cluster(t)
	r := file(t, s, tenFaults, Options{})
	if r.Report.Refused != 10 || len(r.Report.Lines) != 10 || len(r.Commands) != 0 {
		t.Errorf("%d refused, %d commands:\n%s", r.Report.Refused, len(r.Commands), strings.Join(printed(&r.Report), "\n"))
	}
	for _, l := range r.Report.Lines {
		if l.Outcome != admin.ImportRefused || l.Remedy == "" || strings.Contains(l.String(), "\n") {
			t.Errorf("%+v", l)
		}
	}
	r = file(t, s, tenFaults, Options{SkipRefused: true})
	all, err := state.NewImport(r.Commands)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, all)
	p, ok := s.Policy("/", "p", false)
	if _, fine := s.Queue("/", "fine"); !fine || !ok || p.Definition.JSON() != `{"ha-mode":"all"}` {
		t.Errorf("policy %+v, queue %v", p, fine)
	}
}

// What is imported once is there already the second time: there is nothing to do.
func TestAgain(t *testing.T) {
	for _, name := range fixtures(t) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		s := cluster(t)
		r := file(t, s, string(text), Options{})
		if r.Report.Refused > 0 || r.Report.Created == 0 {
			t.Errorf("%s: %s\n%s", name, r.Report.Summary(), strings.Join(printed(&r.Report), "\n"))
			continue
		}
		all, err := state.NewImport(r.Commands)
		if err != nil {
			t.Fatal(err)
		}
		apply(t, s, all)
		if r := file(t, s, string(text), Options{}); len(r.Commands) > 0 || r.Report.Refused > 0 {
			t.Errorf("%s again: %d commands, the first %+v", name, len(r.Commands), r.Commands[0])
		}
	}
}

// fixtures are files as each version of RabbitMQ exports them.
func fixtures(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join("testdata", "*.json"))
	if err != nil || len(all) < 4 {
		t.Fatalf("%d files, %v", len(all), err)
	}
	return all
}

// Errors and reports are printed and logged: they name the entry, and show nothing of what may be secret in it.
func TestNoPasswords(t *testing.T) {
	for _, text := range []string{
		`{"users":[{"name":"alice","password":"pa55","tags":17}]}`, `{"users":[{"name":"alice","password_hash":"pa55"}]}`,
		`{"parameters":[{"vhost":"/","name":"alice","component":"shovel","value":{"src-uri":"amqp://u:pa55@h:x"}}]}`, `{"users":["pa55"]}`,
	} {
		r := file(t, cluster(t), text, Options{})
		if all := strings.Join(printed(&r.Report), "\n"); r.Report.Refused != 1 || strings.Contains(all, "pa55") || strings.Contains(text, "alice") && !strings.Contains(all, "alice") {
			t.Errorf("%s: %s", text, all)
		}
	}
}

func TestOnlyAStoredShovelMayLoop(t *testing.T) {
	const value = `{"dest-queue":"q","dest-uri":"amqp://","src-queue":"q","src-uri":"amqp://"}`
	const text = `{"parameters":[{"vhost":"/","name":"round","component":"shovel","value":` + value + `}]}`
	s := cluster(t)
	atStart := file(t, s, text, Options{})
	if lines := printed(&atStart.Report); atStart.Report.Refused > 0 || atStart.Fault != nil || len(atStart.Commands) > 0 ||
		len(lines) != 1 || !strings.Contains(lines[0], LoopReason) || !strings.Contains(lines[0], "src-delete-after") {
		t.Errorf("a start must leave the shovel out and go on, but has %d commands and the report %q", len(atStart.Commands), lines)
	}
	if r := file(t, s, text, Options{RefuseLoops: true}); r.Report.Refused != 1 || !strings.Contains(r.Fault.Error(), "back into it") {
		t.Errorf("a new loop: %v", printed(&r.Report))
	}
	apply(t, s, &state.SetParameter{Vhost: "/", Component: "shovel", Name: "round", Value: value})
	if r := file(t, s, text, Options{}); r.Report.Refused != 0 {
		t.Errorf("a stored loop: %v", printed(&r.Report))
	}
}

// Whatever a file holds, it is checked to its end.
func FuzzFile(f *testing.F) {
	f.Add(tenFaults)
	f.Add(`{"queues":[null,{"vhost":"/","name":"q","arguments":[]}],"policies":[{"vhost":"/","definition":null}],"parameters":[{"component":"operator_policy","vhost":"/","value":[]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		all, err := definitions.Parse([]byte(text))
		if err != nil {
			return
		}
		r := File(all, state.New(), Options{Hash: func(string) ([]byte, error) { return nil, nil }})
		if r.Report.Refused > 0 && len(r.Commands) > 0 {
			t.Errorf("%d commands of a file that is refused", len(r.Commands))
		}
	})
}

func TestSkippingGrantsNoMoreThanTheFile(t *testing.T) {
	s := cluster(t)
	apply(t, s, &state.PutUser{User: state.User{Name: "app"}})
	apply(t, s, &state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
	apply(t, s, &state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitQueues, Value: 3}}})
	r := file(t, s, `{"permissions":[{"user":"app","vhost":"/","configure":"^own","write":"(","read":"("}],
		"topic_permissions":[{"user":"app","vhost":"/","exchange":"amq.topic","write":"(","read":"^own"}],
		"parameters":[{"component":"vhost-limits","name":"limits","vhost":"/","value":[]}]}`, Options{SkipRefused: true})
	for _, cmd := range r.Commands {
		apply(t, s, cmd)
	}
	p, _ := s.Permission("app", "/")
	topic, restricted := s.TopicPermission("/", "app", "amq.topic")
	if r.Report.Refused != 2 || p.Configure != "^own" || p.Read != matchesNothing || !restricted || topic.Write != matchesNothing {
		t.Errorf("the user has %+v and %+v after %q", p, topic, printed(&r.Report))
	}
	if err := Patterns(matchesNothing); err != nil || s.VhostLimits("/") != nil {
		t.Errorf("the pattern gives %v, and the limits are %+v", err, s.VhostLimits("/"))
	}
}

func TestAdoptionLocksAUserWhoseHashIsSkipped(t *testing.T) {
	s := cluster(t)
	r := file(t, s, `{"users":[{"name":"guest","password_hash":"bG9ja2Vk","tags":[]}]}`, Options{SkipRefused: true, Adopted: true})
	for _, cmd := range r.Commands {
		apply(t, s, cmd)
	}
	if u, _ := s.User("guest"); r.Report.Refused != 1 || u.CheckPassword("guest") || len(u.Tags) > 0 {
		t.Errorf("the user is %+v after %q", u, printed(&r.Report))
	}
}
