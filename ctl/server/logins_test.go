package server

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/ctl/server/launch"
	"warren/dataplane/broker"
	"warren/dataplane/broker/auth/accounts"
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
		a := accessAdmin{&adapter{n: &broker.Node{Accounts: nobody}, cfg: launch.Config{Log: log}}, newLoginThrottle()}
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
