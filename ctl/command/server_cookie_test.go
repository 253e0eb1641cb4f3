package command

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
)

func TestUnusableCookie(t *testing.T) {
	home := t.TempDir()
	if err := os.Mkdir(filepath.Join(home, ".erlang.cookie"), 0o700); err != nil { // not even root can read it
		t.Fatal(err)
	}
	start := func(cookie string) result {
		environment := map[string]string{"XDG_RUNTIME_DIR": t.TempDir(), volume.HomeVariable: home, cookieVariable: cookie}
		return terminal(t, environment, func(context.Context, launch.Config) error { return nil }, "server")
	}
	start("").want(t, exitConfig, "", "can read, or remove it")
	start("short").want(t, exitConfig, "", "Error: RABBITMQ_ERLANG_COOKIE: the cookie given has 5 bytes")
	start("long enough").want(t, exitOK, "", "node has stopped")
	start("").want(t, exitOK, "", "the node keeps the one in")
}
