package node

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/ctl/launch"
	"warren/dataplane/broker"
	"warren/dataplane/broker/accounts"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

func TestFailedLoginsOverHTTPAreSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		nobody, err := accounts.New(config.Default().Auth, func(string) *state.User { return nil }, log)
		if err != nil {
			t.Fatal(err)
		}
		a := &adapter{n: &broker.Node{Accounts: nobody}, process: process{cfg: launch.Config{Log: log}}, web: &web{failures: newFailures()}}
		fail := func(address string, times int, want time.Duration) {
			t.Helper()
			began := time.Now()
			for range times {
				if _, err := a.principal(t.Context(), admin.Login{Name: "user", Password: "guess", Address: address}); err == nil {
					t.Fatal("an unknown user has logged in")
				}
			}
			if took := time.Since(began); took != want {
				t.Errorf("%d failures from %s took %v, want %v", times, address, took, want)
			}
		}
		fail("first", 10, 0)
		fail("first", 2, 2*time.Second)
		fail("second", 10, 0)
		time.Sleep(58 * time.Second)
		fail("first", 1, time.Second)
		time.Sleep(time.Minute)
		fail("first", 10, 0)
	})
}

func TestNextCookieFromTheEnvironment(t *testing.T) {
	cfg := launch.Config{Cookie: []byte("first cookie"), CookieFile: filepath.Join(t.TempDir(), "cookie"), Log: slog.New(slog.DiscardHandler)}
	t.Setenv("WARREN_NEXT_COOKIE", "short")
	if followCookies(&cfg) == nil {
		t.Error("a cookie of five bytes is accepted")
	}
	t.Setenv("WARREN_NEXT_COOKIE", "second cookie\n")
	if err := followCookies(&cfg); err != nil {
		t.Fatal(err)
	}
	if got := string(bytes.Join(cfg.Cookies(), []byte(","))); got != "first cookie,second cookie" {
		t.Errorf("the node accepts %q", got)
	}
}
