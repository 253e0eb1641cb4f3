//go:build ci

package integration

import (
	"bytes"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/ctl/backup/standby"
	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// site is a cluster that the tools of another site reach at an address.
type site struct {
	*cluster.Cluster
	line    *cluster.Network
	address string
}

func distantSite(t *testing.T) site {
	c, line := cluster.StartCut(t, 3, "")
	return site{c, line, line.FarFromTools(25 * time.Millisecond)}
}

// standbyPage runs the commands of docs/operating/standby.md for one direction.
type standbyPage struct {
	*backupPage
	from, to site
	dir      string
	// followerEnds waits for that.
	followerEnds func()
}

func followByThePage(t *testing.T, from, to site) *standbyPage {
	p := &standbyPage{backupPage: readCommandsOf(t, "standby.md"), from: from, to: to, dir: filepath.Join(t.TempDir(), "standby")}
	names := strings.NewReplacer("/var/lib/warren-standby", p.dir, "host1:25672", from.address, "/etc/warren/primary.cookie", from.CookieFile())
	for _, lines := range p.blocks {
		for i := range lines {
			lines[i] = names.Replace(lines[i])
		}
	}
	short := to.Shell("exec bin/" + p.blocks["Follow the primary"][0])
	follower := exec.CommandContext(t.Context(), short.Path, short.Args[1:]...)
	var said bytes.Buffer
	follower.Env, follower.Stdout, follower.Stderr = short.Env, &said, &said
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	p.followerEnds = sync.OnceFunc(func() {
		defer time.AfterFunc(harness.Hang, func() { _ = follower.Process.Kill() }).Stop()
		if err := follower.Wait(); err != nil {
			t.Errorf("the follower ends with %v:\n%s", err, &said)
		}
	})
	t.Cleanup(p.followerEnds)
	cluster.Eventually(t, harness.Hang, "the standby has a cut", func() bool {
		r, err := standby.Read(p.dir)
		return err == nil && r.Complete != nil
	})
	return p
}

func (p *standbyPage) switchAsPlanned(l *jobLedger) (stopClients func()) {
	stopClients = l.work(p.t, p.to.Cluster)
	p.says(p.run(p.to.Cluster, "Switch as planned"), "can take over", "has taken over", "The old cluster is sealed")
	p.followerEnds()
	l.awaitProgress(p.t)
	l.with(func() {
		if last, first := l.served[p.from.Cluster][1], l.served[p.to.Cluster][0]; !last.Before(first) {
			p.t.Errorf("the old site has served until %v, and the new one from %v", last, first)
		}
	})
	p.isSealed()
	p.says(p.run(p.from.Cluster, "Go back"), "is complete")
	for node := 1; node <= p.from.Nodes; node++ {
		p.from.Kill(node)
	}
	return stopClients
}

// undoPurge restores a purged queue with the command that the status prints, and releases the messages with that of the page.
func (p *standbyPage) undoPurge() {
	const heading = "Get lost or purged messages back"
	awaitStatus := func(what string, ok func(*standby.Status) bool) (s *standby.Status) {
		cluster.Eventually(p.t, harness.Hang, what, func() bool {
			s, _ = standby.ReadStatus(p.dir)
			return s != nil && ok(s)
		})
		return s
	}
	harness.DeclareQueue(p.t, p.from.Cluster, 1, "orders")
	publishOrders(p.t, p.from.Cluster, 1, 0, 3)
	published := time.Now()
	awaitStatus("a cut has the orders", func(s *standby.Status) bool { return s.Complete.Moment.After(published) })
	p.from.Ctl(1, "purge_queue", "orders")
	id := awaitStatus("the standby keeps the orders", func(s *standby.Status) bool { return len(s.Kept) > 0 }).Kept[0].Backup

	lines := p.blocks[heading]
	delete(p.blocks, heading)
	status := p.shell(p.to.Cluster, strings.TrimPrefix(lines[0], "$ "), 0)
	_, advice, _ := strings.Cut(status, "To restore them:\n  ")
	restore, _, _ := strings.Cut(advice, "\n")
	p.says(status, `keeps 3 messages of queue "orders"`)
	p.says(p.shell(p.to.Cluster, restore, 0), "Restored 3 messages")
	release, _, _ := strings.Cut(lines[len(lines)-1], " --id ")
	p.says(p.shell(p.to.Cluster, release, 64), "either --id ID or --all")
	p.says(p.shell(p.to.Cluster, release+" --id "+id, 0), `Removed 3 messages of queue "orders"`)
	p.says(p.shell(p.to.Cluster, release+" --id "+id, 65), "has no kept messages with that ID")
	p.from.Ctl(1, "delete_queue", "orders", "--for-good")
}

func (p *standbyPage) isSealed() {
	p.says(p.shell(p.from.Cluster, "rabbitmqctl -n "+p.from.Name(2)+" cluster_status", 0), "The cluster is sealed", "has taken over")
	for path, verb := range map[string]string{"health/checks/ready-to-serve-clients": "GET", "vhosts/new": "PUT"} {
		if status, body := harness.HTTPAPI(p.t, p.from.Cluster, 2, verb, path, ""); status != http.StatusServiceUnavailable {
			p.t.Errorf("%s %s at the old site: %d %s", verb, path, status, body)
		}
	}
}

func TestStandbyPageAsWritten(t *testing.T) {
	t.Parallel()
	first, l := distantSite(t), newJobLedger()
	first.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	first.Ctl(1, "add_user", "shop", "secret")
	first.Ctl(1, "set_permissions", "shop", ".*", ".*", ".*")
	harness.DeclareQueue(t, first.Cluster, 2, "todo")
	harness.DeclareQueue(t, first.Cluster, 3, "doing")
	stopFirst := l.work(t, first.Cluster)
	there := followByThePage(t, first, distantSite(t))
	second, follow := there.to, there.blocks["Follow the primary"][0]
	there.says(there.run(second.Cluster, "Check the standby"), "The last complete cut is", "would bring", "works: a temporary node")
	there.says(there.shell(second.Cluster, follow, 75), "another warren standby follow is running")
	wrong := strings.NewReplacer(first.CookieFile(), second.CookieFile(), there.dir, t.TempDir()).Replace(follow)
	there.says(there.shell(second.Cluster, wrong, 69), "authentication failed")
	_, overview := harness.HTTPAPI(t, first.Cluster, 2, "GET", "overview", "")
	there.says(overview, "warren_standby_age")
	if sumOfMetric(t, first.Cluster, 3, "warren_standby_age_seconds") == 0 {
		t.Error("the metrics have no age")
	}
	there.undoPurge()
	stopSecond := there.switchAsPlanned(l)
	stopFirst()

	first = distantSite(t)
	stopFirst = followByThePage(t, second, first).switchAsPlanned(l)
	stopSecond()

	second = distantSite(t)
	p := followByThePage(t, first, second)
	first.line.Isolate(0)
	broken := time.Now()
	l.awaitProgress(t)
	p.says(p.run(second.Cluster, "Take over after a disaster"), "has taken over", "both sites can serve")
	first.line.Heal()
	p.followerEnds()
	p.isSealed()
	stopFirst()
	r, err := standby.Read(p.dir)
	if err != nil {
		t.Fatal(err)
	}
	l.check(t, second.Cluster, r.Takeover.Cut.Moment, broken, 2)
	p.says(p.run(first.Cluster, "Remove a seal"), "both sites serve")
	l.check(t, first.Cluster, time.Now(), time.Now(), 3)
	for heading := range p.blocks {
		if there.blocks[heading] != nil && heading != "Follow the primary" {
			t.Errorf("the commands below %q were not run", heading)
		}
	}
}

func TestStandbySwitchSendsNoWill(t *testing.T) {
	t.Parallel()
	old, at := startWithMQTT(t, 1)
	fresh, freshAt := startWithMQTT(t, 1)
	harness.GadgetAt(t, at, "mourner", packet.V5, nil).On(packet.Filter{Text: "wills", QoS: 1}).Leave()
	harness.GadgetAt(t, at, "device", packet.V5, &packet.Packet{Topic: "wills", Payload: []byte("gone"), QoS: 1}).Put("wills", "before", 1, false)
	p := followByThePage(t, site{Cluster: old, address: old.InternodeAddress(1)}, site{Cluster: fresh})
	p.run(fresh, "Switch as planned")
	p.followerEnds()
	harness.GadgetAt(t, freshAt, "other", packet.V5, nil).Put("wills", "after", 1, false)
	harness.GadgetAt(t, freshAt, "mourner", packet.V5, nil).Resumed().Gets("before", "after")
}
