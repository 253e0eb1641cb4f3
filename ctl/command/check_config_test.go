package command

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
)

// withConfig runs warren with one file of configuration and a node that does nothing. It also returns the node's settings.
func withConfig(t *testing.T, text string, environment map[string]string, argv ...string) (_ result, got launch.Config) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "rabbitmq.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	environment["XDG_RUNTIME_DIR"], environment["RABBITMQ_CONFIG_FILE"] = dir, file
	node := func(_ context.Context, s launch.Config) error { got = s; return nil }
	var out, errOut strings.Builder
	env := withBitnami(Env{
		Stdout: &out, Stderr: &errOut,
		Getenv:   func(key string) string { return environment[key] },
		Hostname: func() (string, error) { return "box", nil },
	})
	status := Main(t.Context(), slices.Concat([]string{"warren"}, argv, []string{"--data", filepath.Join(dir, "data")}), env, node)
	return result{out.String(), errOut.String(), status}, got
}

func TestCheckConfigNamesDefaultsWhateverTheNodeLogs(t *testing.T) {
	const quiet, note = "log.console.level = error", "set prometheus.tcp.ip"
	if r, _ := withConfig(t, quiet, map[string]string{}, "check-config"); r.status != exitOK || !strings.Contains(r.stderr, note) {
		t.Errorf("got %+v", r)
	}
	if r, _ := withConfig(t, quiet, map[string]string{}, "check-config", "--log-level", "warning"); r.status != exitOK || r.stderr != "" {
		t.Errorf("with --log-level: %+v", r)
	}
}

func TestCheckConfigNamesBitnamisVariablesInTheImage(t *testing.T) {
	for home, named := range map[string]bool{t.TempDir(): true, "": false} {
		environment := map[string]string{volume.HomeVariable: home, "RABBITMQ_PASSWORD": "sesame", "RABBITMQ_ERLANG_COOKIE": strings.Repeat("c", 32)}
		r, _ := withConfig(t, "", environment, "check-config")
		if r.status != exitOK || strings.Contains(r.stderr, "variables=RABBITMQ_PASSWORD") != named || strings.Contains(r.stderr, "sesame") {
			t.Errorf("with the volume %q: %+v", home, r)
		}
	}
}

// Users keep copies of these files, so a node must start with each as it is. The packages bring no configuration.
func TestStockConfigurationsOfRelease7Start(t *testing.T) {
	const image = "loopback_users.guest = false\n"
	const chart = image + `cluster_formation.peer_discovery_backend = k8s
cluster_formation.target_cluster_size_hint = 3
node_tags.zone = $(NODE_ZONE)
warren.auto_rebalance = true
`
	const plugins = "rabbitmq_management,rabbitmq_prometheus" // as the image of this release enables them
	for name, c := range map[string]struct {
		text            string
		environment     map[string]string
		metrics         string
		peers, confined int
	}{
		"packages": {environment: map[string]string{}, metrics: "127.0.0.1", confined: 1},
		"image":    {text: image, environment: map[string]string{"RABBITMQ_ENABLED_PLUGINS": plugins}},
		"chart": {text: chart, peers: 3, environment: map[string]string{
			"RABBITMQ_ENABLED_PLUGINS": plugins, "RABBITMQ_NODENAME": "rabbit@warren-0.warren-nodes.default.svc.cluster.local", "NODE_ZONE": " ",
			"RABBITMQ_DEFAULT_USER": "admin", "RABBITMQ_DEFAULT_PASS": "sesame", "RABBITMQ_ERLANG_COOKIE": strings.Repeat("c", 32),
		}},
	} {
		r, got := withConfig(t, c.text, c.environment, "server")
		if r.status != exitOK || strings.Contains(r.stderr, "WARN") {
			t.Errorf("%s: %+v", name, r)
			continue
		}
		if cfg := got.Config; cfg.Prometheus.TCP.Host != c.metrics || len(cfg.Peers) != c.peers || len(cfg.LoopbackUsers) != c.confined {
			t.Errorf("%s: metrics on %q, peers %v, loopback users %q", name, cfg.Prometheus.TCP.Host, cfg.Peers, cfg.LoopbackUsers)
		}
	}
}
