package oauthlogin

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"warren/dataplane/broker/config"
)

// The provider wants an Origin or refuses one, and may take a code for used after a refusal.
func TestBothKindsOfClientSignIn(t *testing.T) {
	for _, tc := range []struct {
		origin, secret string
		burns          bool
		failures       int
	}{
		{"https://mq.example.com", "", true, 0}, {"", "secret", true, 0},
		{"", "", false, 0}, {"https://mq.example.com", "secret", false, 0}, {"", "", true, 1},
	} {
		used := map[string]bool{}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			code := r.FormValue("code") + r.FormValue("refresh_token")
			if r.Header.Get("Origin") != tc.origin || used[code] {
				used[code] = tc.burns
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"error":"invalid_request"}`)
				return
			}
			fmt.Fprint(w, `{"access_token":"a","refresh_token":"r"}`)
		}))
		cfg := config.SignOnProvider{}
		cfg.Secret = config.Secret(tc.secret)
		cfg.Endpoints.Authorization, cfg.Endpoints.Token = server.URL, server.URL
		all, err := New([]config.SignOnProvider{cfg}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			_, err := all[0].Finish(t.Context(), "https://mq.example.com/warren/callback.html", fmt.Sprint(i), "v")
			if (err != nil) != (i < tc.failures) {
				t.Errorf("%+v, sign-in %d: %v", tc, i, err)
			}
		}
		if _, err := all[0].Renew(t.Context(), "https://mq.example.com/warren/", "r"); err != nil {
			t.Errorf("%+v, renewal: %v", tc, err)
		}
		server.Close()
	}
}
