package management

import (
	"context"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestAccessSaysWhatPermissionsHide(t *testing.T) {
	a := newAPI(t, nil)
	for _, tc := range []struct{ user, verb, path, want string }{
		{"management", "GET", "access", `{"listed":["/"],"unlisted":[],"configurable":["/"]}`},
		{"monitoring", "GET", "access", `{"listed":["/"],"unlisted":["closed"],"configurable":["/"]}`},
		{"administrator", "GET", "access", `{"listed":["/","closed"],"unlisted":[],"configurable":["/"]}`},
		{"management", "GET", "access/queues/%2F/q", `{"configure":true,"publish":true,"read":true,"write":true}`},
		{"administrator", "GET", "access/exchanges/closed/x", `{"configure":false,"read":false,"write":false}`},
		{"administrator", "DELETE", "deleted/queues/closed/q", `"detail":"user 'administrator' has no permissions in vhost 'closed'"`},
	} {
		if w := ask(a, tc.verb, "/api/"+tc.path, tc.user, ""); !strings.Contains(w.Body.String(), tc.want) {
			t.Errorf("%s as %s: %d %s, want %s", tc.path, tc.user, w.Code, w.Body, tc.want)
		}
	}
}

func TestClientsAreFoundAndSortedByTheirOwnNames(t *testing.T) {
	var connections []info.Connection
	var channels []info.Channel
	for i, name := range []string{"second", "first"} {
		c := info.Connection{PID: info.PID{Serial: uint64(i + 1)}, PeerPort: uint16(i + 1)}
		c.Properties = info.Arguments{{Name: "connection_name", Value: info.Value{Text: name}}}
		connections, channels = append(connections, c), append(channels, info.Channel{Connection: c})
	}
	a := newAPI(t, nil,
		admin.HandleList(admin.ListConnections, func(context.Context, admin.None) ([]info.Connection, error) { return connections, nil }),
		admin.HandleList(admin.ListChannels, func(context.Context, admin.None) ([]info.Channel, error) { return channels, nil }))
	for path, want := range map[string]string{
		"connections?sort=warren_shown_name&columns=user_provided_name":                `[{"user_provided_name":"first"},{"user_provided_name":"second"}]`,
		"channels?page=1&name=fir&match_provided_name=true&columns=warren_client_name": `"items":[{"warren_client_name":"first"}]`,
	} {
		if w := ask(a, "GET", "/api/"+path, "monitoring", ""); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want %s", path, w.Code, w.Body, want)
		}
	}
}
