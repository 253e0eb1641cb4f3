package startup

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// wantChanges checks that the changes are as many as the texts, and that each has its text.
func wantChanges(t *testing.T, got []change, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(c change, text string) bool { return strings.Contains(c.effect, text) }) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Each remedy is a line that the configuration accepts, and that ends its warning. So does the end of the upgrade.
func TestChangedDefaultsOfTheConfigurationNameTheirLine(t *testing.T) {
	logOf := func(text string, stored *state.State) string {
		cfg, _, err := config.Parse("f", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		warnOfChangedDefaults(slog.New(slog.NewTextHandler(&out, nil)), cfg, nil, stored)
		return out.String()
	}
	for line, text := range map[string]string{
		"warren.keep_deleted = 0":                          "",
		"management.cors.allow_origins.1 = https://SITE":   "",
		"mqtt.max_session_expiry_interval_seconds = 86400": "mqtt.listeners.tcp.1 = 1883\n",
	} {
		if before, after := logOf(text, nil), logOf(text+line, nil); !strings.Contains(before, "set "+line) || strings.Contains(after, line) {
			t.Errorf("without %s:\n%swith it:\n%s", line, before, after)
		}
		brokertest.NewMetadata(t).View(func(s *state.State) {
			if out := logOf(text, s); out != "" {
				t.Errorf("after the upgrade: %s", out)
			}
		})
	}
	if out := logOf("", nil); strings.Contains(out, "level=WARN") {
		t.Errorf("an empty configuration gets warnings:\n%s", out)
	}
	if out := logOf("stomp.listeners.tcp.1 = 61613", nil); !strings.Contains(out, "STOMP") || strings.Contains(out, "MQTT") {
		t.Errorf("with STOMP alone:\n%s", out)
	}
	const static = `[{rabbitmq_shovel, [{shovels, [{out, [{source, [{uris, ["amqp://"]}, {queue, <<"q">>}]},
		{destination, [{uris, ["amqp://far"]}%s]}]}]}]}].`
	keeping, dropping := logOf(fmt.Sprintf(static, ""), nil), logOf(fmt.Sprintf(static, ", {unroutable, drop}"), nil)
	if !strings.Contains(keeping, "cannot route: 'out'") || strings.Contains(dropping, "cannot route") {
		t.Errorf("a static shovel:\n%sone that drops:\n%s", keeping, dropping)
	}
}

// stateAfter returns the metadata that the commands make. Unlike those of brokertest, they can lack feature flags.
func stateAfter(t *testing.T, commands ...state.Command) *state.State {
	t.Helper()
	s := state.New()
	for i, cmd := range commands {
		data, err := state.Encode(cmd, state.Request{})
		if err != nil {
			t.Fatal(err)
		}
		if result, _ := s.Apply(uint64(i+1), data); result.Err != nil {
			t.Fatal(result.Err)
		}
	}
	return s
}

func TestDisabledFlagsOfThePreviousReleaseAreNamed(t *testing.T) {
	wantChanges(t, missingFlags(stateAfter(t, &state.InitCluster{ID: "id", Features: state.FloorFeatures()})))
	older := slices.DeleteFunc(state.FloorFeatures(), func(name string) bool { return name == state.FloorFeature })
	wantChanges(t, missingFlags(stateAfter(t, &state.InitCluster{ID: "id", Features: older})), "disabled: "+state.FloorFeature)
}

func TestDefinitionsWithoutTheKeyDurableAreNamed(t *testing.T) {
	wantChanges(t, changesOfDefinitions([]admin.Definition{
		{Section: admin.SectionUsers, JSON: `{"name":"app"}`},
		{Section: admin.SectionQueues, JSON: `{"name":"a","vhost":"/","durable":false}`},
		{Section: admin.SectionQueues, JSON: `{"name":"b","vhost":"/"}`},
		{Section: admin.SectionExchanges, JSON: `{"name":"c","vhost":"/"}`},
	}), "durable: 'b' in vhost '/', 'c' in vhost '/'")
}

func TestQueuesUnderChangedDefaultsAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		policy string
		queues int
		want   []string
	}{
		"no mirrors":       {`{"max-length":5}`, 1, nil},
		"automatic":        {`{"ha-mode":"all","ha-sync-mode":"automatic"}`, 1, nil},
		"manual":           {`{"ha-mode":"all"}`, 5, []string{"manual: 'q0' in vhost '/', 'q1' in vhost '/', 'q2' in vhost '/' and 2 more"}},
		"two of three":     {`{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`, 1, []string{"temporary copy"}},
		"three of three":   {`{"ha-mode":"exactly","ha-params":3,"ha-sync-mode":"automatic"}`, 1, nil},
		"a cycle of three": {`{"dead-letter-exchange":"x","message-ttl":1000}`, 3, []string{"dead-letter into each other"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := brokertest.NewMetadata(t, "b", "c")
			m.Must(&state.NodeUp{Node: "witness", Incarnation: 1, Witness: true, Versions: state.Versions{Features: state.SupportedFeatures()}})
			m.Must(&state.DeclareExchange{Vhost: "/", Name: "x", Type: "fanout"})
			m.SetPolicy("^q", c.policy)
			for i := range c.queues {
				q := m.Declare(fmt.Sprint("q", i), brokertest.Self)
				m.Must(&state.Bind{Binding: state.Binding{Vhost: "/", Source: "x", Kind: state.KindQueue, Destination: q.Name}})
			}
			m.View(func(s *state.State) { wantChanges(t, changesOfQueues(s), c.want...) })
		})
	}
	m := brokertest.NewMetadata(t)
	for _, kind := range []string{"classic", "quorum"} {
		m.Must(&state.DeclareQueue{Vhost: "/", Name: kind, Durable: true, Node: brokertest.Self, EquivalenceArgs: []state.Argument{
			{Key: state.ArgQueueType, Type: "longstr", Text: kind}, {Key: "x-single-active-consumer", Type: "bool", Text: "true"},
		}})
	}
	m.Must(&state.Protect{Vhost: "/", Queue: "classic", On: true})
	m.View(func(s *state.State) {
		wantChanges(t, changesOfQueues(s), "quorum queue: 'quorum'", "purges: 'classic'")
	})
}

func TestShovelsAndUpstreamsUnderChangedDefaultsAreNamed(t *testing.T) {
	const fromQueue, toQueue = `"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://"`, `"dest-uri":"amqp://","dest-queue":"q"`
	const mirrored = "mirrored on all its nodes: 'job'"
	for value, want := range map[string][]string{
		fromQueue + `,"dest-queue":"r"`:                                                                 nil,
		fromQueue + `,"dest-exchange":"x"`:                                                              {"cannot route: 'job'"},
		fromQueue + `,"dest-exchange":"x","dest-unroutable":"drop"`:                                     nil,
		fromQueue + `,"dest-exchange":"x","ack-mode":"no-ack"`:                                          nil,
		toQueue + `,"src-uri":"amqp://","src-exchange":"x"`:                                             {"30 days: 'job'"},
		toQueue + `,"src-uri":"amqp://far","src-exchange":"x","src-queue-args":{"x-expires":604800000}`: {mirrored},
	} {
		m := brokertest.NewMetadata(t)
		m.Must(&state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "job", Value: "{" + value + "}"})
		m.View(func(s *state.State) { wantChanges(t, changesOfBridges(s), want...) })
	}
	s := stateAfter(t, &state.InitCluster{ID: "0123456789", Name: "rabbit@host", Features: state.FloorFeatures()},
		&state.SetParameter{Vhost: "/", Component: parameter.ComponentUpstream, Name: "job", Value: `{"uri":"amqp://far"}`})
	wantChanges(t, changesOfBridges(s), mirrored, "the cluster's id")
}
