package management

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestForeignPageChangesNothing(t *testing.T) {
	a := newAPI(t, nil)
	for _, e := range a.endpoints() {
		for _, m := range e.methods {
			acts := m.verb != http.MethodGet || slices.Contains([]string{"aliveness-test", "trace"}, strings.Split(e.path, "/")[0])
			w := ask(a, m.verb, examplePath(e), "administrator", "{}", "Origin", "https://news.test", "Sec-Fetch-Site", "cross-site")
			if refused := w.Code == http.StatusForbidden; refused != acts {
				t.Errorf("%s %s: %d %s", m.verb, e.path, w.Code, w.Body)
			} else if refused && !strings.Contains(w.Body.String(), "management.cors.allow_origins.1 = https://news.test") {
				t.Errorf("%s %s is refused without the remedy: %s", m.verb, e.path, w.Body)
			}
		}
	}
}

func TestWhichPagesAreForeign(t *testing.T) {
	const site, console = "Sec-Fetch-Site", "X-Requested-With"
	for _, c := range []struct {
		listed  string
		headers []string
		refused bool
	}{
		{"", nil, false}, // a script
		{"", []string{"Origin", "https://proxy.test", site, "same-origin"}, false},
		{"", []string{"Origin", "http://example.com"}, false}, // the request's own host
		{"", []string{"Origin", "http://proxy.test", console, "warren-console"}, false},
		{"https://tool.test", []string{"Origin", "https://tool.test", site, "cross-site"}, false},
		{"*", []string{"Origin", "https://tool.test", site, "cross-site"}, false},
		{"https://tool.test", []string{"Origin", "https://news.test", site, "cross-site"}, true},
		{"", []string{"Origin", "http://news.test"}, true},
		{"", []string{"Origin", "null"}, true},
		{"", []string{"Origin", "http://example.com:3000", site, "same-site"}, true},
		{"", []string{"Origin", "https://news.test", site, "cross-site", console, "warren-console"}, true},
	} {
		a := newAPI(t, func(cfg *Config) { cfg.Origins = strings.Fields(c.listed) })
		want := map[bool]int{false: http.StatusNoContent, true: http.StatusForbidden}[c.refused]
		if w := ask(a, http.MethodDelete, "/api/reset", "administrator", "", c.headers...); w.Code != want {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
