//go:build ci

package simulation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/standby"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// What a restore must not do: take the original cluster's messages, lose against load_definitions, or give removed access back.

// readByHostName gives the node a shovel from a queue, a shovel from an exchange, and a federation link, which all name the node's host as
// their source. For a copy of the cluster, that is another broker. The shovel "inner" names no host.
func (n *Node) readByHostName() {
	t, uri := n.c.t, "amqp://guest:guest@"+n.Machine.Name
	for _, queue := range []string{"orders", "in", "from", "to"} {
		declareQueue(t, n.channel(), queue, nil)
	}
	const into = `"dest-uri":"amqp://","dest-queue":"in"}`
	n.putTransfer("shovel", "queue", fmt.Sprintf(`{"src-uri":%q,"src-queue":"orders",`, uri)+into)
	n.putTransfer("shovel", "exchange", fmt.Sprintf(`{"src-uri":%q,"src-exchange":"amq.fanout","src-exchange-key":"",`, uri)+into)
	n.putTransfer("shovel", "inner", `{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}`)
	n.putTransfer("federation-upstream", "up", fmt.Sprintf(`{"uri":%q,"queue":"orders"}`, uri))
	n.putPolicy("federate", "^to$", 0, `{"federation-upstream":"up"}`)
	time.Sleep(10 * time.Second)
}

func (n *Node) startHeld(only admin.ObjectName) (started []admin.ParameterName) {
	n.c.t.Helper()
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) (err error) {
		started, err = admin.StartHeld.Ask(ctx, a, only)
		return err
	}))
	time.Sleep(10 * time.Second)
	return started
}

// heldJobs returns the names of the shovels and upstreams whose status says that a restore has held them.
func (n *Node) heldJobs() (names []string) {
	n.c.t.Helper()
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		shovels, err := admin.ShovelsOfNode.All(ctx, a, admin.None{})
		must(n.c.t, err)
		for _, s := range shovels {
			if s.State == "terminated" && strings.Contains(s.Reason, "start_held") {
				names = append(names, s.Name)
			}
		}
		links, err := admin.LinksOfNode.All(ctx, a, admin.None{})
		for _, l := range links {
			if strings.Contains(l.Error, "start_held") {
				names = append(names, l.Upstream)
			}
		}
		return err
	}))
	return names
}

func (n *Node) holdsJobs(want ...string) {
	n.c.t.Helper()
	if got := n.heldJobs(); !slices.Equal(got, want) {
		n.c.t.Errorf("%s holds %q, want %q", n.Name(), got, want)
	}
}

func TestRestoredCopyLeavesTheOriginalsMessagesAlone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 1, 1)
		original, copied := s.primary.Nodes[0], s.target.Nodes[0]
		original.readByHostName()
		b := tool{node: original, dir: t.TempDir()}
		b.create()
		b.node = copied
		notes := b.restore(backup.RestoreOptions{}).Notes
		says(t, notes, `shovel "queue" in vhost "/" is held`)
		says(t, notes, "rabbitmqctl start_held -n "+copied.Name()+" --vhost / up")
		copied.holdsJobs("exchange", "queue", "up")

		copied.Kill()
		copied.Start()
		must(t, copied.Connect().Close())
		name := admin.ParameterName{VHost: "/", Component: "shovel", Name: "queue"}
		says(t, []string{fmt.Sprint(order(copied, admin.RestartJob, name))}, "start_held")
		publish(t, original.channel(), "orders", 0, 10)
		fanOutNumbers(t, original, 10, 20)
		publish(t, copied.channel(), "from", 0, 3)
		time.Sleep(time.Minute)
		copied.holdsJobs("exchange", "queue", "up")
		copied.holdsNumbers("to", 0, 3)
		copied.holdsNumbers("in")
		if got := len(original.takeAll("in")); got != 20 {
			t.Errorf("the original has got %d of its 20 messages", got)
		}

		// The original's shovel waits while the copy's is edited and deleted, so its queue must keep the messages.
		original.putPolicy("full", "^in$", 0, `{"max-length":0,"overflow":"reject-publish"}`)
		fanOutNumbers(t, original, 20, 23)
		queues := len(original.metadataNow().Queues())
		copied.putTransfer("shovel", "exchange", `{"src-uri":"amqp://","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"in"}`)
		time.Sleep(time.Minute)
		copied.holdsJobs("exchange", "queue", "up")
		copied.startHeld(admin.ObjectName{VHost: "/", Name: "exchange"})
		copied.holdsJobs("queue", "up")
		must(t, order(copied, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: "shovel", Name: "exchange"}))
		time.Sleep(time.Minute)
		copied.holdsNumbers("in")
		if now := len(original.metadataNow().Queues()); now != queues {
			t.Errorf("the original had %d queues, and has %d", queues, now)
		}

		must(t, order(original, admin.ClearParameter, name))
		if started := copied.startHeld(admin.ObjectName{}); len(started) != 2 {
			t.Errorf("start_held has started %v", started)
		}
		copied.holdsJobs()
		publish(t, original.channel(), "orders", 30, 33)
		time.Sleep(10 * time.Second)
		copied.holdsNumbers("in", 30, 33)
	})
}

func TestShovelsAreNotHeldWhereTheyReplaceTheOriginals(t *testing.T) {
	for _, way := range []string{"--start-shovels", "a take-over", "the same cluster"} {
		t.Run(way, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := twoSites(t, 1, 1, 1)
				b := tool{node: s.primary.Nodes[0], dir: t.TempDir()}
				b.node.readByHostName()
				b.create()
				switch way {
				case "--start-shovels":
					b.node = s.target.Nodes[0]
					_, said := b.foretold(backup.RestoreOptions{StartShovels: true})
					says(t, said, "each cluster gets only a part of the messages")
				case "a take-over":
					s.follow()
					s.awaitCut()
					s.mustPromote(standby.PromoteOptions{})
					b.node = s.target.Nodes[0]
				default:
					must(t, order(b.node, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: "shovel", Name: "queue"}))
					b.restore(backup.RestoreOptions{})
				}
				all := b.node.metadataNow().AllParameters()
				if len(all) != 4 || slices.ContainsFunc(all, func(p *state.Parameter) bool { return p.Held }) {
					t.Errorf("the cluster has %d parameters, and holds %q", len(all), b.node.heldJobs())
				}
			})
		})
	}
}

// loading returns a setting that makes nodes load the definitions.
func loading(t *testing.T, definitions string) func(*config.Config) {
	file := filepath.Join(t.TempDir(), "definitions.json")
	must(t, os.WriteFile(file, []byte(definitions), 0o600))
	return func(c *config.Config) { c.Definitions = file }
}

func TestRestoreRefusesAFileOfDefinitionsThatWouldWin(t *testing.T) {
	const file = `{"vhosts":[{"name":"/"}],
		"users":[{"name":"guest","password":"guest","tags":["administrator"]},{"name":"shop","password":"first","tags":["monitoring"]}],
		"permissions":[{"user":"guest","vhost":"/","configure":".*","write":".*","read":".*"},
			{"user":"shop","vhost":"/","configure":"","write":".*","read":".*"}],
		"policies":[{"vhost":"/","name":"limit","pattern":"^q$","definition":{"max-length":10}}]}`
	for name, c := range map[string]struct{ change, refusal string }{
		"an equal file": {`{"users":[{"name":"newer","password":"x","tags":[]}]}`, ""},
		"a password":    {`{"users":[{"name":"shop","password":"second","tags":["monitoring"]}]}`, `user "shop": the file differs`},
		"a policy": {
			`{"policies":[{"vhost":"/","name":"limit","pattern":"^q$","definition":{"max-length":99}}]}`, `policy "limit" in vhost "/": the file differs`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				old := serving(t, 1, 1, loading(t, file))
				b := tool{node: old.Nodes[0], dir: t.TempDir()}
				old.fill(b.node, "q", 3)
				must(t, b.node.importFile([]byte(c.change)))
				b.create()
				b.restore(backup.RestoreOptions{IfNotEmpty: backup.Skip}) // the same cluster is never refused

				// Only one node has the file, and the tool asks another.
				nodes, load := 0, loading(t, file)
				b.node = serving(t, 2, 2, func(c *config.Config) {
					nodes++
					if nodes == 2 {
						load(c)
					}
				}).Nodes[0]
				if c.refusal != "" {
					_, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
					says(t, []string{fmt.Sprint(err)}, c.refusal)
					says(t, []string{fmt.Sprint(err)}, "without load_definitions")
					if now := b.node.metadataNow(); len(now.Queues()) > 0 {
						t.Fatal("the refused restore has declared queues")
					}
					b.restore(backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{"/"}}})
				} else {
					b.restore(backup.RestoreOptions{})
				}
				b.node.holdsNumbers("q", 0, 3)
			})
		})
	}
}

func TestRestoreLeavesRemovedRightsOut(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		const all = `"configure":".*","write":".*","read":".*"`
		must(t, n.importFile([]byte(`{"vhosts":[{"name":"v"}],"queues":[{"vhost":"v","name":"q","durable":true}],
			"users":[{"name":"left","password":"x","tags":[],"limits":{"max-channels":1}},{"name":"demoted","password":"x","tags":[]},
				{"name":"app","password":"x","tags":[]}],
			"permissions":[{"user":"left","vhost":"v",`+all+`},{"user":"demoted","vhost":"v",`+all+`},{"user":"demoted","vhost":"/",`+all+`},
				{"user":"app","vhost":"v",`+all+`}]}`)))
		b := tool{node: n, dir: t.TempDir()}
		b.create()
		must(t, order(n, admin.DeleteUser, admin.ObjectName{Name: "left"}))
		for _, vhost := range []string{"/", "v"} {
			must(t, order(n, admin.ClearPermissions, info.Permission{User: "demoted", VHost: vhost}))
		}
		must(t, order(n, admin.DeleteVHost, admin.VHostDeletion{Name: "v"}))
		access := func() (all []string) {
			now := n.metadataNow()
			for _, p := range now.AllPermissions() {
				all = append(all, p.User+" in "+p.Vhost)
			}
			for _, u := range now.Users() {
				all = append(all, u.Name)
			}
			return slices.Sorted(slices.Values(all))
		}
		r, said := b.foretold(backup.RestoreOptions{})
		says(t, said, `leaves out the user "left"`)
		says(t, said, `leaves out the permissions of user "demoted" in vhost "v"`)
		says(t, r.Notes, "--restore-rights")
		if got := access(); len(r.Losses) > 0 || !slices.Equal(got, []string{"app", "app in v", "demoted", "guest", "guest in /"}) {
			t.Errorf("the restore reports %q, and the cluster has %q", r.Losses, got)
		}
		b.restore(backup.RestoreOptions{RestoreRights: true})
		if got := access(); len(got) != 9 {
			t.Errorf("after --restore-rights, the cluster has %q", got)
		}
	})
}
