package command

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/admin/locate"
	"warren/ctl/server/launch"
)

func TestPluginsInAReadOnlyPod(t *testing.T) {
	env := etcWith(t, map[string]string{"list": "[rabbitmq_mqtt,other]."}, map[string]string{"RABBITMQ_ENABLED_PLUGINS_FILE": "ETC/list"})
	env.Stdout, env.Stderr = io.Discard, io.Discard
	env.Hostname = func() (string, error) { return "box", nil }
	status := Main(t.Context(), []string{"rabbitmq-plugins", "set", "--offline", "rabbitmq_stomp"}, env, nil)
	list, err := os.ReadFile(filepath.Join(env.Etc, "list"))
	if status != exitOK || string(list) != "[rabbitmq_stomp,other].\n" {
		t.Errorf("status %d, list %q, error %v", status, list, err)
	}
}

func TestCookieOnAVolumeWithAGroup(t *testing.T) {
	dir := t.TempDir()
	cookie := filepath.Join(dir, locate.CookieName)
	start := func() result {
		return terminal(t, map[string]string{"XDG_RUNTIME_DIR": t.TempDir()}, func(context.Context, launch.Config) error { return nil },
			"server", "--data", dir)
	}
	start()
	for modes, starts := range map[[2]os.FileMode]bool{{0o770, 0o660}: true, {0o750, 0o660}: false, {0o770, 0o664}: false} {
		if err := errors.Join(os.Chmod(dir, modes[0]), os.Chmod(cookie, modes[1])); err != nil {
			t.Fatal(err)
		}
		if r := start(); (r.status == exitOK) != starts {
			t.Errorf("directory and cookie with the modes %v: %+v", modes, r)
		}
	}
}

func TestOverriddenBaseIsLogged(t *testing.T) {
	dir := t.TempDir()
	for base, logged := range map[string]bool{dir: false, dir + "-other": true} {
		r := terminal(t, map[string]string{"XDG_RUNTIME_DIR": t.TempDir(), "RABBITMQ_MNESIA_BASE": base},
			func(context.Context, launch.Config) error { return nil }, "server", "--data", filepath.Join(dir, "data"))
		if strings.Contains(r.stderr, "RABBITMQ_MNESIA_BASE") != logged {
			t.Errorf("with the base %s, the log is\n%s", base, r.stderr)
		}
	}
}
