package management

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
)

const rightsFile = "testdata/rights.txt"

// rightsRows maps "GET queues" and "request list_queues" to the words that follow in the file.
func rightsRows(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(rightsFile)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 2 && words[0] != "#" {
			rows[words[0]+" "+words[1]] = words[2:]
		}
	}
	return rows
}

var declaredRequest = regexp.MustCompile(`(?m)\s(?:Action|Query|List)\[.*\]\s+= "(\w+)"`)

func adminRequests(t *testing.T) (names []string) {
	t.Helper()
	files, _ := filepath.Glob("../admin/*.go") // the pattern is valid
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaredRequest.FindAllStringSubmatch(string(text), -1) {
			names = append(names, m[1])
		}
	}
	slices.Sort(names)
	return slices.Compact(names) // a comment has an example
}

func TestEveryRouteAndRequestHasARowOfRights(t *testing.T) {
	rows := rightsRows(t)
	var names []string
	for _, e := range newAPI(t, nil).endpoints() {
		for _, m := range e.methods {
			names = append(names, m.verb+" "+e.path)
		}
	}
	for _, request := range adminRequests(t) {
		names = append(names, "request "+request)
	}
	for _, name := range names {
		if rows[name] == nil {
			t.Errorf("%s has no row for: %s", rightsFile, name)
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("%s has a row for %s, which does not exist", rightsFile, name)
	}
}

// recordingNode notes the requests that the API makes, and lets those succeed for which it has no handler.
type recordingNode struct {
	*fakeNode
	mu       sync.Mutex
	requests []string
}

func (n *recordingNode) Self() admin.Node       { return n }
func (n *recordingNode) Peer(string) admin.Node { return n }

func (n *recordingNode) Call(ctx context.Context, request string, args any, row func(any) error) error {
	n.mu.Lock()
	n.requests = append(n.requests, request)
	n.mu.Unlock()
	if err := n.fakeNode.Self().Call(ctx, request, args, row); admin.CodeOf(err) != admin.CodeUnsupported {
		return err
	}
	return nil
}

func (n *recordingNode) take() (requests []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	requests, n.requests = n.requests, nil
	return requests
}

// anyBody takes most routes as far as the request that does their work.
const anyBody = `{"name":"x","value":1,"tags":"","users":["x"],"pattern":"","definition":{},"action":"transfer","node":"rabbit@b",` +
	`"configure":"","write":"","read":"","exchange":"x"}`

func hasTag(user, need string) bool {
	return need == "anybody" || need != "cookie" && rights.Tag(need).GrantedBy([]string{user})
}

// Each route admits exactly the users of its row, and makes no request for a user whose tag does not suffice for that request.
func TestRoutesAgainstTheRowsOfRights(t *testing.T) {
	rows := rightsRows(t)
	a := newAPI(t, nil, queueHandlers(info.Queue{Name: "name", VHost: "/"})...)
	node := &recordingNode{fakeNode: a.node.(*fakeNode)}
	a.node = node
	for _, e := range a.endpoints() {
		for _, m := range e.methods {
			row := rows[m.verb+" "+e.path]
			if row == nil {
				continue
			}
			for _, user := range []string{"", "untagged", "management", "policymaker", "monitoring", "administrator"} {
				for _, vhost := range []string{"%2F", "closed"} {
					// Only an administrator may close another user's connections.
					path := strings.NewReplacer("%2F", vhost, "username/user", "username/"+user).Replace(examplePath(e))
					if strings.HasSuffix(path, "/") {
						continue
					}
					w := ask(a, m.verb, path, user, anyBody)
					a.background.Wait()
					admitted := w.Code != http.StatusUnauthorized
					want := hasTag(user, row[0]) && (vhost == "%2F" || len(row) == 1 || user == "administrator")
					// Permissions bind an administrator too; integration/rights_test.go checks where.
					if bound := user == "administrator" && strings.Contains(w.Body.String(), "Access refused."); admitted != want && !bound {
						t.Errorf("%s %s as %q: got %d %s; want admitted = %v", m.verb, path, user, w.Code, w.Body, want)
					}
					for _, request := range node.take() {
						if need := rows["request "+request]; need != nil && !hasTag(user, need[0]) {
							t.Errorf("%s %s as %q makes the request %s, which is for %s", m.verb, path, user, request, need[0])
						}
					}
				}
			}
		}
	}
}

// An administrator sees all virtual hosts without having permissions in them; the tag monitoring shows their totals only.
func TestListsOfVirtualHostsWithoutPermissions(t *testing.T) {
	a := newAPI(t, nil, admin.HandleList(admin.ListPolicies, func(_ context.Context, n admin.ObjectName) ([]info.Policy, error) {
		return []info.Policy{{VHost: n.VHost, Definition: "{}"}}, nil
	}))
	for _, c := range []struct {
		path, user string
		want       bool
	}{
		{"policies", "administrator", true}, {"policies", "monitoring", false}, {"policies", "policymaker", false},
		{"vhosts?columns=name", "monitoring", true}, {"vhosts?columns=name", "management", false},
	} {
		w := ask(a, "GET", "/api/"+c.path, c.user, "")
		if got := strings.Contains(w.Body.String(), `"closed"`); w.Code != http.StatusOK || got != c.want {
			t.Errorf("%s as %s: got %d %s; want the closed virtual host listed = %v", c.path, c.user, w.Code, w.Body, c.want)
		}
	}
}

func TestBodyCannotReplaceWhatThePathSays(t *testing.T) {
	got, err := body{"vho\u017ft": []byte(`"b"`), "VHOST": []byte(`"b"`), "x": []byte("1")}.with(map[string]any{"vhost": "a"})
	if want := `{"vhost":"a","x":1}`; got != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestMembersCanBeFixed(t *testing.T) {
	a := newAPI(t, func(c *Config) { c.MembersFixed = true })
	for _, e := range a.endpoints() {
		for _, m := range e.methods {
			if !strings.Contains(e.path, "/replicas/") {
				continue
			}
			if w := ask(a, m.verb, examplePath(e), "administrator", anyBody); w.Code != http.StatusMethodNotAllowed {
				t.Errorf("%s %s: got %d %s, want 405", m.verb, e.path, w.Code, w.Body)
			}
		}
	}
}
