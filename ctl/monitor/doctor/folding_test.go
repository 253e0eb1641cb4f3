package doctor

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// without has nodes crash whose names have hosts.
func without(nodes ...int) Facts {
	f := healthy()
	for _, i := range nodes {
		old := f.Cluster.Nodes[i].Name
		name := "rabbit@" + old
		delete(f.Reports, old)
		f.Cluster.Nodes[i].Name, f.Cluster.Nodes[i].Status, f.Outlook.Voters[i] = name, "down", name
		f.Outlook.Nodes[i].Name, f.Outlook.Nodes[i].Status = name, state.NodeDown
		f.Outlook.Queues[0].Members[i] = state.Member{Node: name, State: state.MemberAway}
		f.Votes.Up--
	}
	f.Outlook.Queues[0].Type, f.Outlook.Queues[0].Voters = state.Quorum, 3
	return f
}

func outline(d admin.Diagnosis) string {
	var lines []string
	for i, f := range d.Findings {
		if f.CausedBy != "" {
			continue
		}
		line := f.Kind + ": " + f.Command
		for _, follower := range Consequences(d.Findings, i) {
			line += " +" + follower.Kind
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestEffectsAreFoldedUnderTheirCause(t *testing.T) {
	one := Examine(without(2))
	if got := outline(one); !strings.HasPrefix(got, "node_down: ssh c systemctl start warren +majority_endangered +queues_") ||
		strings.Contains(got, "\n") {
		t.Errorf("without one node:\n%s", got)
	}
	one.Findings[0].Severity = admin.SeverityNote // as --ignore does
	if d := Summarise("a", "", one.Findings); d.Findings[0].Kind != "majority_endangered" || d.Findings[0].CausedBy != "" {
		t.Errorf("a warning hides behind a note:\n%s", outline(d))
	}

	f := without(1, 2)
	f.Cluster.HasLeader, f.Cluster.Knowledge.Stale = false, true
	keptLetters(3, 3, 0)(&f)
	want := "no_majority: ssh b systemctl start warren; ssh c systemctl start warren +node_down +node_down +queues_unknown"
	if got := outline(Examine(f)); got != want {
		t.Errorf("without a majority:\n%s", got)
	}

	f = without(2)
	f.Outlook.Queues[0].Members[1].Synchronised = false
	if got := outline(Examine(f)); !strings.Contains(got, "\nqueues_") {
		t.Errorf("a mirror that is behind needs its own cure:\n%s", got)
	}
}

func TestNodesOfOneHostShareTheirStartCommand(t *testing.T) {
	got := (&examination{Facts: healthy()}).start("a@localhost", "b@mq", "c@localhost")
	if got != "systemctl start warren; ssh mq systemctl start warren" {
		t.Error(got)
	}
}

func TestStartCommand(t *testing.T) {
	for node, want := range map[string]string{
		"rabbit@mq1.example.com": "ssh mq1.example.com systemctl start warren", "rabbit@localhost": "systemctl start warren",
		"rabbit@warren-1.warren-nodes.shop.svc.cluster.local": "kubectl --namespace shop describe pod warren-1",
		"rabbit2@localhost": "warren cluster start-node --dir /src/.warren 2",
	} {
		f := healthy()
		f.Reports["a"] = admin.NodeReport{Status: admin.NodeStatus{DataDir: "/src/.warren/rabbit1/data"}}
		if got := (&examination{Facts: f}).start(node); got != want {
			t.Errorf("%s: %s", node, got)
		}
	}
}

func TestCertificatesAreJudgedByTheirLives(t *testing.T) {
	const day = 24 * time.Hour
	for _, tc := range []struct {
		life, left    time.Duration
		unused, found bool
	}{
		{7 * day, 7 * day, false, false}, {7 * day, 2 * day, false, false}, {7 * day, day, false, true},
		{3650 * day, 40 * day, false, false}, {3650 * day, 20 * day, false, true}, {3650 * day, -day, true, false},
	} {
		f, end := healthy(), now.Add(tc.left)
		reporting(func(r *admin.NodeReport) {
			r.Certificates = []admin.Certificate{{NotBefore: end.Add(-tc.life), NotAfter: end, Unused: tc.unused}}
		})(&f)
		if d := Examine(f); d.Healthy == tc.found {
			t.Errorf("%+v: %+v", tc, d.Findings)
		}
	}
}

func TestFillingDisk(t *testing.T) {
	for own, want := range map[float64]string{0: "filled by another program", 1 << 20: "filled by Warren"} {
		f := healthy()
		reporting(func(r *admin.NodeReport) {
			r.Status.DiskFilling = &admin.DiskForecast{Left: 3 * time.Hour, Period: time.Hour, Rate: 1 << 20, OwnRate: own, OwnKnown: true}
		})(&f)
		if d := Examine(f); d.Healthy || !strings.HasSuffix(d.Findings[0].Summary, "3 hours, "+want) {
			t.Errorf("%+v", d.Findings)
		}
	}
}
