package management

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	pools "warren/dataplane/base/memory"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// fakeNode has a user for each tag, who has the tag's name as password too, and the virtual hosts / (where all have permissions) and
// closed (where nobody has).
type fakeNode struct{ handlers []admin.Handler }

func (*fakeNode) Name() string { return "rabbit@a" }

func (f *fakeNode) Peer(string) admin.Node { return f.Self() }

func (*fakeNode) RefreshRights(context.Context) error { return nil }

func (*fakeNode) CarryOut(_ context.Context, _ state.Command, do func() error) error { return do() }

func (*fakeNode) Budget() *amqpclient.Budget { return nil }
func (*fakeNode) ResponsePool() *pools.Pool  { return nil }

func (*fakeNode) Follow(info.Connection, door.User, func(string)) func() { return func() {} }

func (*fakeNode) Dial(door.User) (net.Conn, error) { return nil, errors.New("no AMQP here") }

func (*fakeNode) LogIn(_ context.Context, l admin.Login) (*rights.Principal, error) {
	if l.Name != l.Password {
		return nil, admin.Errorf(admin.CodeDenied, "wrong")
	}
	return rights.New(door.User{Name: l.Name, Rights: defaultVHostOnly{}}, []string{l.Name}, rights.Metadata{}), nil
}

type defaultVHostOnly struct{}

func (defaultVHostOnly) Allows(q door.PermissionQuery) bool { return q.VHost == "/" }

func (f *fakeNode) Self() admin.Node {
	return admin.NewHandlers(nil, f.handlers, []admin.Handler{
		admin.HandleList(admin.ListVHosts, func(context.Context, admin.ObjectName) ([]info.VHost, error) {
			return []info.VHost{{Name: "/"}, {Name: "closed"}}, nil
		}),
		admin.HandleQuery(admin.ClusterStatus, func(context.Context, admin.None) (admin.Cluster, error) {
			return admin.Cluster{Node: "rabbit@a", Nodes: []info.Node{{Name: "rabbit@a", Status: "running"}, {Name: "rabbit@b", Status: "running"}}}, nil
		}),
		admin.HandleList(admin.ListPermissions, func(_ context.Context, q admin.AccessQuery) ([]info.Permission, error) {
			return []info.Permission{{User: q.User, VHost: "/", Configure: ".*", Write: ".*", Read: ".*"}}, nil
		}),
	})
}

func newAPI(t testing.TB, change func(*Config), handlers ...admin.Handler) *API {
	t.Helper()
	cfg := Config{Management: config.Default().Management, Version: "3.13.7", ProductVersion: "0", ConsumerTimeout: time.Minute}
	if change != nil {
		change(&cfg)
	}
	a := New(&fakeNode{handlers}, cfg, slog.New(slog.NewTextHandler(io.Discard, nil)))
	t.Cleanup(a.Close)
	return a
}

// ask sends a request as a user, whose name is the password.
func ask(a *API, verb, path, user, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(verb, path, strings.NewReader(body))
	if user != "" {
		r.SetBasicAuth(user, user)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	a.ServeHTTP(w, r)
	return w
}

// examplePath fills in an endpoint's path.
func examplePath(e endpoint) string {
	return "/api/" + strings.NewReplacer("{vhost}", "%2F", "{kind}", "q", "{within}", "1", "{unit}", "days", "{port}", "5672",
		"{", "", "}", "").Replace(e.path)
}

// Every method of every endpoint is refused to users whose tag does not suffice, and to nobody else.
func TestRights(t *testing.T) {
	a := newAPI(t, nil)
	enough := map[tag]string{
		noLogin: "nobody management policymaker monitoring administrator", management: "management policymaker monitoring administrator",
		policymaker: "policymaker administrator", monitoring: "monitoring administrator", administrator: "administrator",
	}
	for _, e := range a.endpoints() {
		for _, m := range e.methods {
			if m.right.tag() != noLogin {
				if w := ask(a, m.verb, examplePath(e), "", ""); w.Code != http.StatusUnauthorized || w.Header().Get("WWW-Authenticate") == "" {
					t.Errorf("%s %s without credentials: %d", m.verb, e.path, w.Code)
				}
			}
			for _, user := range []string{"nobody", "management", "policymaker", "monitoring", "administrator"} {
				path := strings.Replace(examplePath(e), "username/user", "username/"+user, 1) // others may not close a user's connections
				w := ask(a, m.verb, path, user, "")
				allowed := strings.Contains(enough[m.right.tag()], user)
				if refused := strings.Contains(w.Body.String(), "not_authorised"); refused == allowed {
					t.Errorf("%s %s as %s: %d %s", m.verb, e.path, user, w.Code, w.Body)
				}
			}
			if m.right.vhost() {
				path := strings.Replace(examplePath(e), "%2F", "closed", 1)
				if w := ask(a, m.verb, path, "policymaker", ""); w.Code != http.StatusUnauthorized {
					t.Errorf("%s %s in a virtual host without permissions: %d", m.verb, e.path, w.Code)
				}
				path = strings.Replace(examplePath(e), "%2F", "none", 1)
				if w := ask(a, m.verb, path, "administrator", ""); w.Code != http.StatusNotFound {
					t.Errorf("%s %s in a virtual host that does not exist: %d", m.verb, e.path, w.Code)
				}
			}
		}
	}
}

// Whatever takes an object refuses what is none.
func TestBadBodies(t *testing.T) {
	a := newAPI(t, nil)
	without := "rebalance/queues vhosts/{vhost}/start/{node} feature-flags/{flag}/enable vhosts/{vhost}/deletion/protection queues/{vhost}/{name}/deletion/protection " +
		"deleted/vhosts/{name} deleted/queues/{vhost}/{name}"
	for _, e := range a.endpoints() {
		for _, m := range e.methods {
			if m.verb != http.MethodPut && m.verb != http.MethodPost || strings.Contains(without, e.path) {
				continue
			}
			for _, body := range []string{"{", "[1]", `"{}"`, "5"} {
				if w := ask(a, m.verb, examplePath(e), "administrator", body); w.Code != http.StatusBadRequest {
					t.Errorf("%s %s with %s: %d %s", m.verb, e.path, body, w.Code, w.Body)
				}
			}
		}
	}
}
