package command

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin/locate"
	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
)

// writeConfig returns the path of a new configuration file.
func writeConfig(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "test.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestTemporaryServerRefusals(t *testing.T) {
	tmp := t.TempDir()
	for _, c := range []struct {
		options, variable, value string
		status                   int
		says                     string
	}{
		{"--temporary --data " + tmp, "", "", exitUsage, "leave out --data"},
		{"--temporary", "RABBITMQ_MNESIA_BASE", tmp, exitUsage, "unset RABBITMQ_MNESIA_BASE"},
		{"--temporary", "RABBITMQ_MNESIA_DIR", tmp, exitUsage, "unset RABBITMQ_MNESIA_DIR"},
		{"--temporary --config " + writeConfig(t, "cluster_formation.classic_config.nodes.1 = a@localhost"), "", "", exitConfig, "names peers"},
		{"--temporary", "RABBITMQ_SERVER_START_ARGS", "-rabbit cluster_nodes {['a@localhost'],disc}", exitConfig, "names peers"},
		{"--temporary --config " + writeConfig(t, "listeners.tcp = none"), "", "", exitConfig, "no AMQP listener"},
		{"--temporary --formatter yaml", "", "", exitUsage, "use json"},
		{"--formatter json", "", "", exitUsage, "--log-format"},
		{"--temporary -detached", "", "", exitUsage, "cannot be combined"},
	} {
		server := func(context.Context, launch.Config) error { return fmt.Errorf("the node has started") }
		environment := map[string]string{"TMPDIR": tmp, "XDG_RUNTIME_DIR": t.TempDir(), c.variable: c.value}
		r := terminal(t, environment, server, strings.Fields("server "+c.options)...)
		if left, err := os.ReadDir(tmp); r.status != c.status || r.stdout != "" || !strings.Contains(r.stderr, c.says) || len(left) > 0 || err != nil {
			t.Errorf("%+v: got %+v; left behind: %v, %v", c, r, left, err)
		}
	}
}

func TestTemporaryServerIgnoresTheHost(t *testing.T) {
	etc, hosts := t.TempDir(), writeConfig(t, "heartbeat = 7")
	if err := os.CopyFS(filepath.Join(etc, "warren", "conf.d"), os.DirFS(filepath.Dir(hosts))); err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{
		"TMPDIR": t.TempDir(), "XDG_RUNTIME_DIR": t.TempDir(), "RABBITMQ_CONFIG_FILE": hosts, "RABBITMQ_NODENAME": "rabbit@box",
		"RABBITMQ_NODE_PORT": "7", "RABBITMQ_LOGS": "-", "RABBITMQ_DEFAULT_PASS": "a@b", "RABBITMQ_DEFAULT_VHOST": "c/d",
	}
	for hasDefaultUser, want := range map[bool]string{true: "amqp://guest:a%40b@127.0.0.1:8/c%2Fd\n", false: "amqp://127.0.0.1:8/c%2Fd\n"} {
		var out, log strings.Builder
		env := Env{
			Stdout: &out, Stderr: &log, Etc: etc, processGetenv: func(name string) string { return variables[name] },
			Getenv: func(string) string { return "from a file of the host" }, Hostname: func() (string, error) { return "box", nil },
		}
		status := Main(t.Context(), []string{"warren", "server", "--temporary"}, env, func(_ context.Context, s launch.Config) error {
			if at := s.Config.Listeners[0]; len(s.ConfigFiles) > 0 || !strings.HasPrefix(s.Node, "temporary-") || at.Host != "127.0.0.1" || at.Port < 1024 {
				t.Errorf("node %s has read %v, and listens at %v", s.Node, s.ConfigFiles, at)
			}
			for range 2 { // as after stop_app and start_app
				s.Ready(launch.Ready{Listeners: []info.Listener{{Protocol: "amqp", Interface: "[::]", Port: 8}}, HasDefaultUser: hasDefaultUser})
			}
			return nil
		})
		if status != exitOK || out.String() != want || !strings.Contains(log.String(), "variable=RABBITMQ_CONFIG_FILE") {
			t.Errorf("status %d, output %q, log:\n%s", status, out.String(), log.String())
		}
	}
}

func TestPluginsOfATemporaryNodeLeaveTheHostsListAlone(t *testing.T) {
	s := newSession(t)
	s.etc = etcWith(t, map[string]string{"warren/enabled_plugins": info.PluginSTOMP}, nil).Etc
	runtime := t.TempDir()
	server := func(context.Context, launch.Config) error {
		s.localNodes = locate.NewRegistry(filepath.Join(runtime, "warren")).List()
		return nil
	}
	terminal(t, map[string]string{"TMPDIR": t.TempDir(), "XDG_RUNTIME_DIR": runtime}, server, "server", "--temporary", "--node", s.nodeName)

	r := s.run("rabbitmq-plugins", "set", info.PluginMQTT)
	if r.status != exitOK || !slices.Contains(s.node.status.Plugins, info.PluginMQTT) {
		t.Errorf("got %+v, and the node has %v", r, s.node.status.Plugins)
	}
	if list, err := os.ReadFile(filepath.Join(s.etc, "warren", "enabled_plugins")); string(list) != info.PluginSTOMP {
		t.Errorf("the host's list is now %q, %v", list, err)
	}
}
