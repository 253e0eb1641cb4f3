package accounts

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// newChecker has users of the cluster, whose passwords are own.
func newChecker(t *testing.T, cfg config.Auth, users ...string) (*Checker, *bytes.Buffer) {
	t.Helper()
	var log bytes.Buffer
	c, err := New(cfg, func(name string) *state.User {
		if !slices.Contains(users, name) {
			return nil
		}
		return &state.User{Name: name, PasswordHash: state.HashPassword([4]byte{1}, "own"), Tags: []string{"management"}}
	}, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return c, &log
}

func backends(names ...string) (out []config.AuthBackend) {
	for _, name := range names {
		authn, authz, _ := strings.Cut(name, "/")
		out = append(out, config.AuthBackend{Authn: authn, Authz: authz})
	}
	return out
}

func TestInternal(t *testing.T) {
	c, _ := newChecker(t, config.Default().Auth, "a")
	for _, tc := range []struct {
		user, password string
		want           bool
	}{{"a", "own", true}, {"a", "wrong", false}, {"a", "", false}, {"b", "own", false}} {
		if got := c.LogIn(t.Context(), tc.user, tc.password); (got != nil) != tc.want {
			t.Errorf("%v with %q: %v", tc.user, tc.password, got)
		}
	}
}

// An HTTP service is asked as by RabbitMQ, once for a login that it accepts, and again for one that it refuses. The log has no password.
func TestHTTP(t *testing.T) {
	var askedService atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		askedService.Add(1)
		switch r.FormValue("username") + ":" + r.FormValue("password") {
		case "a:right&=?":
			_, _ = w.Write([]byte("allow administrator"))
		case "broken:secret":
			w.WriteHeader(http.StatusInternalServerError)
		case "moved:secret":
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		default:
			_, _ = w.Write([]byte("deny"))
		}
	}))
	defer server.Close()
	for _, post := range []bool{true, false} {
		c, log := newChecker(t, config.Auth{
			Backends: backends("http/internal", "internal/internal"), CacheTTL: time.Minute, HTTP: config.AuthHTTP{UserPath: server.URL + "/user?x=1", Post: post},
		}, "a", "broken", "moved")
		askedService.Store(0)
		for _, tc := range []struct {
			name, password string
			want           bool
			askedService   int32
		}{
			{"a", "right&=?", true, 1}, {"a", "right&=?", true, 1}, {"a", "no", false, 2}, {"a", "no", false, 3},
			{"broken", "secret", false, 4}, {"moved", "secret", false, 5}, {"a", "own", true, 6},
		} {
			if got := c.LogIn(t.Context(), tc.name, tc.password); (got != nil) != tc.want || askedService.Load() != tc.askedService {
				t.Errorf("post %v, %s with %q: %v after %d questions", post, tc.name, tc.password, got, askedService.Load())
			}
		}
		server.CloseClientConnections()
		if strings.Count(log.String(), "login refused by") != 2 || strings.Contains(log.String(), "secret") {
			t.Errorf("log: %s", log)
		}
	}
	gone, log := newChecker(t, config.Auth{Backends: backends("http/internal"), HTTP: config.AuthHTTP{UserPath: "http://127.0.0.1:1/"}}, "a")
	if gone.LogIn(t.Context(), "a", "secret") != nil || !strings.Contains(log.String(), "login refused by") || strings.Contains(log.String(), "secret") {
		t.Errorf("log: %s", log)
	}
}

// directoryServer answers simple binds, over TLS unless secure is nil: one name and password are right.
func directoryServer(t *testing.T, secure *tls.Config, dn, password string) uint16 {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if secure != nil {
		ln = tls.NewListener(ln, secure)
	}
	var tasks sync.WaitGroup
	t.Cleanup(func() { ln.Close(); tasks.Wait() })
	tasks.Go(func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() {
				defer nc.Close()
				for {
					request, err := ber.ReadPacket(nc)
					if err != nil || len(request.Children) < 2 || request.Children[1].Tag != ldap.ApplicationBindRequest {
						return
					}
					bind := request.Children[1]
					code := ldap.LDAPResultInvalidCredentials
					if bind.Children[1].Value == dn && bind.Children[2].Data.String() == password {
						code = ldap.LDAPResultSuccess
					}
					answer := ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, "")
					answer.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagInteger, request.Children[0].Value, ""))
					result := ber.Encode(ber.ClassApplication, ber.TypeConstructed, ldap.ApplicationBindResponse, nil, "")
					result.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, int64(code), ""))
					result.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, "", ""))
					result.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, "", ""))
					answer.AppendChild(result)
					if _, err := nc.Write(answer.Bytes()); err != nil {
						return
					}
				}
			})
		}
	})
	return uint16(ln.Addr().(*net.TCPAddr).Port)
}

// A user logs in with the password of the directory. A name cannot change which entry is meant.
func TestLDAP(t *testing.T) {
	port := directoryServer(t, nil, "cn=a,dc=example", "right")
	c, log := newChecker(t, config.Auth{Backends: backends("ldap/internal"), LDAP: config.LDAP{
		Servers: []string{"127.0.0.1"}, Port: port, DNPattern: "cn=${username},dc=example", Timeout: 5 * time.Second,
	}}, "a", "a,dc=example")
	for _, tc := range []struct {
		name, password string
		want           bool
	}{{"a", "right", true}, {"a", "wrong", false}, {"a", "", false}, {"a,dc=example", "right", false}} {
		if got := c.LogIn(t.Context(), tc.name, tc.password); (got != nil) != tc.want {
			t.Errorf("%s with %q: %v", tc.name, tc.password, got)
		}
	}
	if log.Len() > 0 {
		t.Errorf("log: %s", log)
	}
}

// A service says what its users may do: it is asked as by RabbitMQ, and once for the same. An entry of auth_backends may name one service for
// passwords, and another for permissions; a user has the tags of both.
func TestPermissionsOfAService(t *testing.T) {
	var mu sync.Mutex
	var askedService []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_ = r.ParseForm()
		askedService = append(askedService, r.URL.Path+" "+r.Form.Encode())
		if strings.Contains(r.Form.Encode(), "closed") {
			_, _ = w.Write([]byte("deny for a reason"))
			return
		}
		_, _ = w.Write([]byte("allow" + map[bool]string{true: " monitoring impersonator"}[r.URL.Path == "/user"]))
	}))
	defer server.Close()
	cfg := config.Auth{Backends: backends("http/http"), CacheTTL: time.Minute, HTTP: config.AuthHTTP{
		UserPath: server.URL + "/user", VHostPath: server.URL + "/vhost", ResourcePath: server.URL + "/resource", TopicPath: server.URL + "/topic",
	}}
	c, _ := newChecker(t, cfg)
	for range 2 { // the second connection asks for nothing
		a := c.LogIn(t.Context(), "a", "right")
		if a == nil || !a.User().Impersonator || a.Rights == nil {
			t.Fatalf("account %+v", a)
		}
		for _, q := range []door.PermissionQuery{
			{Kind: door.KindVHost, VHost: "/", Address: "10.0.0.1"}, {Kind: door.KindQueue, VHost: "/", Permission: "read", Name: "q"},
			{Kind: door.KindTopic, VHost: "/", Permission: "write", Name: "x", RoutingKey: "k"},
		} {
			for range 3 {
				if !a.Rights.Allows(q) {
					t.Errorf("refused: %+v", q)
				}
			}
		}
	}
	want := []string{
		"/user password=right&username=a", "/vhost ip=10.0.0.1&tags=monitoring+impersonator&username=a&vhost=%2F",
		"/resource name=q&permission=read&resource=queue&tags=monitoring+impersonator&username=a&vhost=%2F",
		"/topic name=x&permission=write&resource=topic&routing_key=k&tags=monitoring+impersonator&username=a&variable_map.username=a&variable_map.vhost=%2F&vhost=%2F",
	}
	if !slices.Equal(askedService, want) {
		t.Errorf("asked\n%s\nnot\n%s", strings.Join(askedService, "\n"), strings.Join(want, "\n"))
	}
	if c.LogIn(t.Context(), "a", "right").Rights.Allows(door.PermissionQuery{Kind: door.KindQueue, VHost: "/", Permission: "read", Name: "closed"}) {
		t.Error("allowed what the service denies")
	}

	cfg.Backends = backends("http/internal")
	mixed, _ := newChecker(t, cfg, "a")
	if a := mixed.LogIn(t.Context(), "a", "right"); a == nil || a.Rights != nil || !slices.Equal(a.Tags, []string{"monitoring", "impersonator", "management"}) {
		t.Errorf("account %+v", a)
	}
	cfg.Backends = backends("internal/http")
	mixed, _ = newChecker(t, cfg, "a")
	if a := mixed.LogIn(t.Context(), "a", "own"); a == nil || a.Rights == nil {
		t.Errorf("account %+v", a)
	}
}
