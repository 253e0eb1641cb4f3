package command

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/info"
	"warren/dataplane/link"
)

// listen runs a node's real inter-node listener that serves the admin protocol, and registers it.
func listen(t *testing.T, node *fakeNode, registry locate.Registry) (address, cookieFile string) {
	t.Helper()
	cookieFile = filepath.Join(t.TempDir(), locate.CookieName)
	cookie, err := locate.EnsureCookie(cookieFile)
	if err != nil {
		t.Fatal(err)
	}
	transport, err := link.New(link.Config{
		Addr: "127.0.0.1:0", Node: "rmq1@localhost", Cookie: cookie, Hello: func() link.Hello { return link.Hello{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	transport.Handle(link.ProtoAdmin, func(conn net.Conn) { _ = admin.Serve(ctx, conn, node.node()) })
	transport.Start()
	t.Cleanup(func() {
		cancel()
		if err := transport.Close(); err != nil {
			t.Error(err)
		}
	})
	address = transport.Addr().String()
	_, err = registry.Register(locate.Entry{Node: "rmq1@localhost", Address: address, CookieFile: cookieFile, Process: locate.Self()})
	if err != nil {
		t.Fatal(err)
	}
	return address, cookieFile
}

func TestDialOverTheInternodeListener(t *testing.T) {
	registry := locate.NewRegistry(filepath.Join(t.TempDir(), "run"))
	address, cookieFile := listen(t, recordedState("queues"), registry)
	other := locate.NewRegistry(filepath.Join(t.TempDir(), "none"))
	for name, tc := range map[string]struct {
		registry locate.Registry
		target   Target
	}{
		"by name":              {registry, Target{Node: "rmq1@localhost"}},
		"by address":           {other, Target{Node: "rmq1@localhost", Address: address, CookieFile: cookieFile}},
		"a neighbour's cookie": {registry, Target{Node: "rmq9@localhost", Address: address}},
	} {
		t.Run(name, func(t *testing.T) {
			client, err := Dialer{Registry: tc.registry}.Dial(t.Context(), tc.target)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if users, err := admin.ListUsers.All(t.Context(), client, admin.ObjectName{}); err != nil || len(users) != 6 {
				t.Errorf("%v, %v", users, err)
			}
		})
	}
}

// A node that is not registered is asked for where its cluster knows it, and a stranger at that address is asked for nothing.
func TestDialFindsOtherNodes(t *testing.T) {
	registry := locate.NewRegistry(filepath.Join(t.TempDir(), "run"))
	node := recordedState("queues")
	node.status.Name = "rmq1@localhost"
	address, _ := listen(t, node, registry)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := free.Addr().String()
	free.Close()
	node.cluster.Nodes = []info.Node{
		{Name: "down@localhost", Address: closed, Status: "down"}, {Name: "moved@localhost", Address: address, Status: "running"},
	}
	dead := locate.Entry{Node: "dead@localhost", Address: closed, Process: locate.Process{PID: 1 << 30}}
	if _, err := registry.Register(dead); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]string{
		"down@localhost":  "rmq1@localhost knows it at " + closed + ", and says that it is down",
		"moved@localhost": "the node at " + address + " is rmq1@localhost; did you mean -n rmq1@localhost?",
		"dead@localhost":  "it was at " + closed + " as process 1073741824, which has ended",
		"x@localhost":     "did you mean -n rmq1@localhost?\n  * no address of node x@localhost is known; the default is localhost:25672\n",
	} {
		_, err := Dialer{Registry: registry}.Dial(t.Context(), Target{Node: node})
		unreachable, ok := err.(*unreachableError)
		if !ok || !strings.Contains(unreachable.text(), want) {
			t.Errorf("%s: %v", node, err)
		}
	}
	node.cluster.Nodes[1].Name = "rmq2@localhost"
	node.status.Name = "rmq2@localhost"
	c, err := Dialer{Registry: registry}.Dial(t.Context(), Target{Node: "rmq2@localhost"})
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

func TestDialExplainsFailure(t *testing.T) {
	registry := locate.NewRegistry(filepath.Join(t.TempDir(), "run"))
	_, cookieFile := listen(t, recordedState("queues"), registry)
	wrong := filepath.Join(t.TempDir(), "cookie")
	if err := os.WriteFile(wrong, []byte("not the right one"), 0o400); err != nil {
		t.Fatal(err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := free.Addr().String()
	free.Close()
	for name, tc := range map[string]struct {
		target Target
		want   []string
	}{
		"wrong cookie": {Target{Node: "rmq1@localhost", CookieFile: wrong}, []string{"authentication failed", wrong}},
		"no cookie":    {Target{Node: "rmq1@localhost", CookieFile: "/nowhere"}, []string{"/nowhere"}},
		"not there":    {Target{Node: "x@localhost", Address: closed, CookieFile: cookieFile}, []string{"asked at " + closed + ", as --address says", "nothing listens on " + closed, "start the node"}},
		"not named":    {Target{Node: "x@localhost", Address: closed}, []string{"not registered", "rmq1@localhost"}},
		"no such host": {Target{Node: "x@no-such-host.invalid", CookieFile: cookieFile}, []string{"no-such-host.invalid"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Dialer{Registry: registry}.Dial(t.Context(), tc.target)
			unreachable, ok := err.(*unreachableError)
			if !ok {
				t.Fatalf("got %v", err)
			}
			for _, want := range tc.want {
				if text := unreachable.text(); !strings.Contains(text, want) {
					t.Errorf("%q is not in\n%s", want, text)
				}
			}
		})
	}
}

func TestErrorsNameTheAddressOfAnUnnamedNode(t *testing.T) {
	address, _ := listen(t, recordedState("queues"), locate.NewRegistry(filepath.Join(t.TempDir(), "run")))
	strange := Dialer{Registry: locate.NewRegistry(filepath.Join(t.TempDir(), "none")), Cookie: "not the node's cookie"}
	for _, line := range []string{"ctl status", "ctl status --timeout 0", "doctor"} {
		var out strings.Builder
		env := Env{
			Stdout: &out, Stderr: &out, Dial: strange.Dial, Hostname: os.Hostname,
			Getenv: func(string) string { return "" },
		}
		status := Main(t.Context(), strings.Fields("warren "+line+" --address "+address), env, nil)
		if status == exitOK || strings.Contains(out.String(), "rabbit@") || !strings.Contains(out.String(), address) {
			t.Errorf("%s: status %d: %s", line, status, &out)
		}
	}
}

// Without the registry, a tool trusts the entry in the data directory only while its node runs, and only if nobody else can have written it.
func TestDialFindsANodeByItsDataDirectory(t *testing.T) {
	const node = "rmq1@localhost"
	address, cookieFile := listen(t, recordedState("queues"), locate.NewRegistry(filepath.Join(t.TempDir(), "lost")))
	spoilers := map[string]func(e locate.Entry, file string) error{
		"":                   func(locate.Entry, string) error { return nil },
		"writable by others": func(_ locate.Entry, file string) error { return os.Chmod(file, 0o620) },
		"a link": func(_ locate.Entry, file string) error {
			return errors.Join(os.Rename(file, file+".real"), os.Symlink(file+".real", file))
		},
		"of another node": func(e locate.Entry, _ string) error {
			e.Node = "rmq2@localhost"
			return locate.StoreEntry(e)
		},
		"of an ended process": func(e locate.Entry, _ string) error {
			e.Process = locate.Process{PID: 1 << 30}
			return locate.StoreEntry(e)
		},
	}
	if os.Getuid() == 0 { // only root can give a file away
		spoilers["another user's"] = func(_ locate.Entry, file string) error { return os.Chown(file, 65534, 65534) }
	}
	for name, spoil := range spoilers {
		e := locate.Entry{Node: node, Address: address, DataDir: t.TempDir(), CookieFile: cookieFile, Process: locate.Self()}
		if err := errors.Join(locate.StoreEntry(e), spoil(e, filepath.Join(e.DataDir, "entry.json"))); err != nil {
			t.Fatal(err)
		}
		d := Dialer{Registry: locate.NewRegistry(filepath.Join(t.TempDir(), "none")), DataDir: func(string) (string, error) { return e.DataDir, nil }}
		c, err := d.Dial(t.Context(), Target{Node: node})
		if err == nil {
			c.Close()
		}
		refused := err != nil && strings.Contains(err.Error(), "no cookie to authenticate with")
		if (name == "" && err != nil) || (name != "" && !refused) {
			t.Errorf("an entry that is %q: %v", name, err)
		}
	}
}

func TestDialFindsANodeRightAfterALogin(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	listen(t, recordedState("queues"), locate.LoggedOutRegistry())
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir())
	c, err := SystemEnv().Dial(t.Context(), Target{Node: "rmq1@localhost"})
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}
