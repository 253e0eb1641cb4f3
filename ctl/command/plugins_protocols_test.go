package command

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlclark/regexp2"

	"warren/ctl/admin"
	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
)

func TestPluginsOfProtocols(t *testing.T) {
	t.Cleanup(regexp2.StopTimeoutClock) // its goroutine outlives the last match
	s := newSession(t)
	s.etc = t.TempDir()
	plugins := func(args ...string) result { return s.run(append([]string{"rabbitmq-plugins", "-q"}, args...)...) }
	startsWith := func(want ...string) {
		t.Helper()
		var node launch.Config
		if _, err := readConfig(&node, "", Env{Etc: s.etc, Getenv: func(string) string { return "" }}); err != nil || !slices.Equal(node.Config.Plugins, want) {
			t.Errorf("a node starts with %v, %v; want %v", node.Config.Plugins, err, want)
		}
	}
	plugins("list", "_stomp").want(t, exitOK, "[  ] rabbitmq_stomp     "+Version+"\n[  ] rabbitmq_web_stomp "+Version+"\n", "")
	plugins("is_enabled", info.PluginSTOMP).want(t, exitUnavailable, "", "not enabled")
	plugins("enable", "--offline", info.PluginSTOMP).want(t, exitSoftware, "", "cannot be written")
	startsWith()

	if err := os.Mkdir(filepath.Join(s.etc, "warren"), 0o755); err != nil {
		t.Fatal(err)
	}
	const changed = "The list of explicitly enabled plugins has changed.\n"
	plugins("enable", info.PluginSTOMP).want(t, exitOK, changed, "")
	plugins("list", "-E", "_stomp").want(t, exitOK, "[E*] rabbitmq_stomp "+Version+"\n", "")
	plugins("is_enabled", info.PluginSTOMP).want(t, exitOK, "Plugin rabbitmq_stomp is enabled on node rmq1@localhost\n", "")
	startsWith(info.PluginSTOMP)
	plugins("disable", info.PluginSTOMP).want(t, exitOK, changed, "")
	plugins("is_enabled", info.PluginSTOMP).want(t, exitUnavailable, "", "not enabled")
	startsWith()

	s.etc = etcWith(t, map[string]string{"rabbitmq/enabled_plugins": "[rabbitmq_web_stomp].", "warren/enabled_plugins": ""}, nil).Etc
	startsWith(info.PluginWebSTOMP)
	plugins("disable", "--offline", "--all").want(t, exitOK, "Plugin configuration unchanged.\n", "rabbitmq_web_stomp is on again when the node starts")
}

func (f *fakeNode) switchPlugins(_ context.Context, q admin.PluginSwitch) ([]string, error) {
	f.status.Plugins = slices.DeleteFunc(append(f.status.Plugins, q.Enable...), func(name string) bool { return slices.Contains(q.Disable, name) })
	return f.status.Plugins, nil
}
