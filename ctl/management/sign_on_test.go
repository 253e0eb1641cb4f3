package management

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"warren/ctl/management/oauthlogin"
	"warren/dataplane/broker/config"
)

func TestHangingProviderDelaysOnlyItsOwnSignOns(t *testing.T) {
	asked := make(chan struct{}, 2*requestsPerUser)
	hanging := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-t.Context().Done()
	}))
	t.Cleanup(hanging.Close)
	var slow, other config.SignOnProvider
	slow.Resource, slow.MetadataURL = "slow", hanging.URL
	other.Resource, other.Endpoints = "other", config.OAuth2Endpoints{Authorization: hanging.URL, Token: hanging.URL}
	providers, err := oauthlogin.New([]config.SignOnProvider{slow, other}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	a := newAPI(t, func(c *Config) { c.Providers = providers })
	for range 2 * requestsPerUser {
		begin(t, a, httptest.NewRecorder(), "POST", "/api/auth/sign-on/begin", "", strings.NewReader(`{"resource":"slow","home":"http://h/"}`))
	}
	for range requestsPerUser {
		<-asked
	}
	impatient, cancel := context.WithTimeout(t.Context(), 2*time.Second) // less than a provider may take
	defer cancel()
	for path, verb := range map[string]string{"auth": "GET", "auth/sign-on/begin": "POST"} {
		w := httptest.NewRecorder()
		a.ServeHTTP(w, httptest.NewRequestWithContext(impatient, verb, "/api/"+path, strings.NewReader(`{"resource":"other","home":"http://h/"}`)))
		if w.Code != http.StatusOK {
			t.Errorf("%s: got %d %s", path, w.Code, w.Body)
		}
	}
	if len(asked) > 0 {
		t.Errorf("more than %d requests wait for one provider", requestsPerUser)
	}
}
