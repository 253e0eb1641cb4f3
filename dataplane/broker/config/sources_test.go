package config

import (
	"reflect"
	"strings"
	"testing"
)

func environment(pairs ...string) func(string) string {
	return func(name string) string {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == name {
				return pairs[i+1]
			}
		}
		return ""
	}
}

// Later files replace what earlier ones say, and environment variables stand above both.
func TestReadSeveralSources(t *testing.T) {
	c, warnings, err := Read(Sources{
		Files: []File{
			{"rabbitmq.conf", []byte("heartbeat = 5\ndefault_user = a\ndefault_pass = b\nlisteners.tcp.default = 1\nhipe_compile = x")},
			{"conf.d/10.conf", []byte("heartbeat = 7\nlisteners.tcp.default = 2")},
		},
		Getenv: environment("RABBITMQ_DEFAULT_USER", "ops", "RABBITMQ_DEFAULT_PASS", "s3cret$(x", "RABBITMQ_DEFAULT_VHOST", "prod"),
	})
	if err != nil {
		t.Fatal(err)
	}
	if c.Heartbeat.Seconds() != 7 || !reflect.DeepEqual(c.Listeners, []Listener{{Port: 2}}) {
		t.Errorf("the later file does not count: %v, %v", c.Heartbeat, c.Listeners)
	}
	if c.DefaultUser != "ops" || c.DefaultPassword != "s3cret$(x" || c.DefaultVHost != "prod" {
		t.Errorf("user %q, password %q, vhost %q", c.DefaultUser, string(c.DefaultPassword), c.DefaultVHost)
	}
	if len(warnings) != 1 || warnings[0].File != "rabbitmq.conf" || warnings[0].Line != 5 {
		t.Errorf("warnings: %+v", warnings)
	}
	_, _, err = Read(Sources{Files: []File{{"a", []byte("x")}, {"b", []byte("\ny")}}})
	if err == nil || !strings.HasPrefix(err.Error(), "a:1: ") || !strings.Contains(err.Error(), "\nb:2: ") {
		t.Errorf("errors do not name file and line: %v", err)
	}
}

func TestSubstitution(t *testing.T) {
	getenv := environment("SEED_PASS", "p w", "ID", "7", "LOOP", "$(LOOP)", "TWICE", "$(ID)$(ID)")
	for text, want := range map[string]string{
		"default_pass = $(SEED_PASS)":                      "p w",
		"default_pass = 'a-$( ID )-$(ID)'":                 "a-7-7",
		"default_pass = $(TWICE)-$(TWICE)":                 "77-77",
		"default_pass = $(default_user)\ndefault_user = u": "u", // keys come first, wherever they stand
		"default_pass = $(unclosed":                        "$(unclosed",
		"default_pass = a)$b(":                             "a)$b(",
	} {
		c, _, err := Read(Sources{Files: []File{{"f", []byte(text)}}, Getenv: getenv})
		if err != nil || string(c.DefaultPassword) != want {
			t.Errorf("%s: %v, want password %q", text, err, want)
		}
	}
	for text, want := range map[string]string{
		"default_pass = $(MISSING)": "f:1: $(MISSING): neither a key",
		"default_pass = $(LOOP)":    "f:1: $(LOOP) refers to itself",
		"default_pass = $(default_user)\ndefault_user = $(default_pass)": "refers to itself",
		"default_pass = " + strings.Repeat("$(ID)", maxSubstitutions+1):  "more than 100 references",
	} {
		if _, _, err := Read(Sources{Files: []File{{"f", []byte(text)}}, Getenv: getenv}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", clip(text), err, want)
		}
	}
}

// All nodes of a StatefulSet find the same list of peers, from their own names alone.
func TestNumberedPeers(t *testing.T) {
	text := "cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s\ncluster_formation.target_cluster_size_hint = 3\n"
	want := []Peer{
		{"rabbit@w-0.nodes.ns", "w-0.nodes.ns:25672"}, {"rabbit@w-1.nodes.ns", "w-1.nodes.ns:25672"}, {"rabbit@w-2.nodes.ns", "w-2.nodes.ns:25672"},
	}
	for _, node := range []string{"rabbit@w-0.nodes.ns", "rabbit@w-2.nodes.ns", "rabbit@w-10.nodes.ns"} {
		c, _, err := Read(Sources{Files: []File{{"f", []byte(text)}}, Node: node})
		if err != nil || !reflect.DeepEqual(c.Peers, want) {
			t.Errorf("%s: %v, %v", node, c, err)
		}
	}
	for _, tc := range []struct{ node, text, want string }{
		{"rabbit@host", text, "f:1: cluster_formation.peer_discovery_backend: the host of rabbit@host has no number"},
	} {
		if _, _, err := Read(Sources{Files: []File{{"f", []byte(tc.text)}}, Node: tc.node}); err == nil || !strings.HasPrefix(err.Error(), tc.want) {
			t.Errorf("%s: %v", tc.node, err)
		}
	}
}
