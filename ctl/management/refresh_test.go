package management

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/config"
)

// stalledNode learns that all its users are deleted when it reaches the leader.
type stalledNode struct {
	fakeNode
	cutOff, current bool
}

func (s *stalledNode) RefreshRights(context.Context) error {
	if s.cutOff {
		return admin.Errorf(admin.CodeUnavailable, "no leader")
	}
	s.current = true
	return nil
}

func (s *stalledNode) LogIn(ctx context.Context, l admin.Login) (*rights.Principal, error) {
	if s.current {
		return nil, admin.Errorf(admin.CodeDenied, "deleted")
	}
	return s.fakeNode.LogIn(ctx, l)
}

func TestNoRouteGoesByStaleRights(t *testing.T) {
	node := &stalledNode{}
	a := New(node, Config{Management: config.Default().Management}, slog.New(slog.DiscardHandler))
	defer a.Close()
	for _, e := range a.endpoints() {
		for _, m := range e.methods {
			if m.right == anyUser {
				continue
			}
			*node = stalledNode{}
			if got := ask(a, m.verb, examplePath(e), "administrator", "{}").Code; got != http.StatusUnauthorized {
				t.Errorf("%s %s of a deleted user: %d", m.verb, e.path, got)
			}
			if m.verb == http.MethodGet {
				continue
			}
			*node = stalledNode{cutOff: true}
			if got := ask(a, m.verb, examplePath(e), "administrator", "{}").Code; got != http.StatusServiceUnavailable {
				t.Errorf("%s %s without a leader: %d", m.verb, e.path, got)
			}
		}
	}
	*node = stalledNode{cutOff: true}
	if got := ask(a, http.MethodGet, "/api/whoami", "administrator", "").Code; got != http.StatusOK {
		t.Errorf("a read without a leader: %d", got)
	}
}

// cutOffNode has no leader, and holds a password hash and the password of an upstream.
func cutOffNode() *stalledNode {
	const upstream = `{"uri":"amqp://mover:hidden@far"}`
	return &stalledNode{cutOff: true, fakeNode: fakeNode{[]admin.Handler{
		admin.HandleList(admin.ListUsers, func(context.Context, admin.ObjectName) ([]info.User, error) {
			return []info.User{{Name: "user", PasswordHash: "hidden"}, {Name: "without permissions", PasswordHash: "hidden"}}, nil
		}),
		admin.HandleList(admin.ListParameters, func(context.Context, admin.AccessQuery) ([]info.Parameter, error) {
			return []info.Parameter{{VHost: "/", Component: "component", Name: "name", Value: upstream}}, nil
		}),
		admin.HandleList(admin.ExportDefinitions, func(context.Context, admin.None) ([]admin.Definition, error) {
			return []admin.Definition{{Section: admin.SectionParameters, JSON: `{"vhost":"/","value":` + upstream + `}`}}, nil
		}),
	}}}
}

func TestNodeWithoutALeaderTellsNoSecrets(t *testing.T) {
	a := New(cutOffNode(), Config{Management: config.Default().Management}, slog.New(slog.DiscardHandler))
	defer a.Close()
	for _, e := range a.endpoints() {
		if w := ask(a, http.MethodGet, examplePath(e), "administrator", ""); strings.Contains(w.Body.String(), "hidden") {
			t.Errorf("%s: %d %s", e.path, w.Code, w.Body)
		}
	}
	if w := ask(a, http.MethodGet, "/api/definitions", "administrator", ""); w.Code != http.StatusServiceUnavailable {
		t.Errorf("an export: %d %s", w.Code, w.Body)
	}
}
