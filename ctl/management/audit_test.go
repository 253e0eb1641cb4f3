package management

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// The node of these tests has no AMQP, so each change is refused.
func TestChangesOverAChannelAreAudited(t *testing.T) {
	a := newAPI(t, nil, append(queueHandlers(named("q", 1)),
		admin.HandleList(admin.ListExchanges, func(context.Context, admin.ObjectName) ([]info.Exchange, error) {
			return []info.Exchange{{VHost: "/", Name: "x", Type: "direct"}}, nil
		}),
		admin.HandleList(admin.ListBindings, func(context.Context, admin.BindingFilter) ([]info.Binding, error) {
			return []info.Binding{{VHost: "/", Source: "x", Destination: "q", DestinationKind: "queue"}}, nil
		}))...)
	for _, tc := range []struct{ verb, path, body, want string }{
		{"PUT", "queues/%2F/q", "{}", `declare_queue vhost=/ name=q error="no AMQP here"`},
		{"DELETE", "queues/%2F/q", "", "delete_queue vhost=/ name=q"},
		{"DELETE", "queues/%2F/q/contents", "", "purge_queue vhost=/ name=q"},
		{"POST", "queues/%2F/q/move", `{"to":"other"}`, "move_messages vhost=/ name=q"},
		{"PUT", "exchanges/%2F/x", `{"type":"direct"}`, "declare_exchange vhost=/ name=x"},
		{"DELETE", "exchanges/%2F/x", "", "delete_exchange vhost=/ name=x"},
		{"POST", "bindings/%2F/e/x/q/q", "{}", "bind vhost=/ source=x kind=q destination=q"},
		{"DELETE", "bindings/%2F/e/x/q/q/~", "", "unbind vhost=/ source=x"},
		{"DELETE", "vhosts/closed", "", `"DELETE vhosts/{name}" name=closed error=`},
		{"GET", "users", "", ""},
	} {
		var log strings.Builder
		a.log = slog.New(slog.NewTextHandler(&log, nil))
		ask(a, tc.verb, "/api/"+tc.path, "management", tc.body)
		want := `msg="administrative request refused" node=rabbit@a by="user management at 192.0.2.1" request=` + tc.want
		if strings.Contains(log.String(), want) != (tc.want != "") {
			t.Errorf("%s %s logs %q, want %q", tc.verb, tc.path, log.String(), tc.want)
		}
	}
}

func TestActionsThatOutliveTheirRequestNameTheUser(t *testing.T) {
	actors := make(chan string, 1)
	a := newAPI(t, nil, append(queueHandlers(named("q", 1)), admin.HandleAction(admin.SyncQueue, func(ctx context.Context, _ admin.ObjectName) error {
		actors <- admin.Actor(ctx)
		return nil
	}))...)
	ask(a, "POST", "/api/queues/%2F/q/actions", "administrator", `{"action":"sync"}`)
	if actor := <-actors; actor != "user administrator at 192.0.2.1" {
		t.Errorf("the audit would name %q", actor)
	}
}
