package accounts

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/config"
)

func TestOnly4KiBOfAnAnswerAreRead(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "allow"+strings.Repeat(" ", 4096-len("allowmonitoring"))+"monitoring administrator") // the test sees a failure
	}))
	defer server.Close()
	c, _ := newChecker(t, config.Auth{Backends: backends("http/http"), HTTP: config.AuthHTTP{UserPath: server.URL}})
	if a := c.LogIn(t.Context(), "a", "p"); a == nil || !slices.Equal(a.Tags, []string{"monitoring"}) {
		t.Errorf("got %+v, want the tag monitoring alone", a)
	}
}
