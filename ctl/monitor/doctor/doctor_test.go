package doctor

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/forecast"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// healthy are the facts of the nodes a, b and c, with a queue q that has a copy on each.
func healthy() Facts {
	f := Facts{
		Now: now, LastBackup: now.Add(-time.Hour), Votes: forecast.Votes{Voters: 3, Up: 3}, Reports: map[string]admin.NodeReport{},
		Cluster: admin.Cluster{Node: "a", HasLeader: true, FeatureFlags: []admin.FeatureFlag{{Name: "flag", State: "enabled"}}},
		Figures: map[uint64]info.Figures{1: {Known: true}},
	}
	q := &state.Queue{ID: 1, Vhost: "/", Name: "-q", Master: "a", Status: state.QueueRunning}
	for _, name := range []string{"a", "b", "c"} {
		f.Cluster.Nodes = append(f.Cluster.Nodes, info.Node{Name: name, Status: "running", Voter: true})
		f.Outlook.Nodes = append(f.Outlook.Nodes, &state.Node{
			Name: name, Status: state.NodeRunning, Versions: state.Versions{Software: "1", Features: []string{"flag"}},
		})
		f.Outlook.Voters = append(f.Outlook.Voters, name)
		f.Reports[name] = admin.NodeReport{Status: admin.NodeStatus{Running: true}}
		q.Members = append(q.Members, state.Member{Node: name, State: state.MemberUp, Synchronised: true})
	}
	f.Outlook.Queues = []*state.Queue{q}
	return f
}

func reporting(change func(*admin.NodeReport)) func(*Facts) {
	return func(f *Facts) {
		report := f.Reports["b"]
		change(&report)
		f.Reports["b"] = report
	}
}

func refusing(r admin.Refusal, nodes ...string) func(*Facts) {
	return func(f *Facts) {
		for _, node := range nodes {
			f.Reports[node] = admin.NodeReport{Status: admin.NodeStatus{Running: true}, Refusals: []admin.Refusal{r}}
		}
	}
}

func linkQueue(name string, figures info.Figures) func(*Facts) {
	figures.Known = true
	return func(f *Facts) { f.Outlook.Queues[0].Name, f.Figures[1] = name, figures }
}

func keptLetters(before, after, died uint64) func(*Facts) {
	return func(f *Facts) {
		f.EarlierFigures = map[uint64]info.Figures{1: {Known: true, Messages: before, MessagesDLX: before}}
		f.Figures[1] = info.Figures{Known: true, Messages: after, MessagesDLX: after, Discarded: info.Discards{DeadLettered: died}}
	}
}

// letterCycle adds three queues that dead-letter into each other.
func letterCycle(f *Facts) { f.LetterCycles = map[string][][]string{"/": {{"x", "y", "z"}}} }

func TestEmptyNodeIsNotTakenForAnElection(t *testing.T) {
	f := healthy()
	f.Cluster.HasLeader, f.EmptyNodes, f.Votes.Up = false, []string{"c"}, 2
	delete(f.Reports, "c")
	if found := Examine(f).Findings[0]; !strings.Contains(found.Cause, "c is empty") || !strings.Contains(found.Remedy, "warren recover") {
		t.Errorf("%+v", found)
	}
}

func validFor(d time.Duration) func(*Facts) {
	return reporting(func(r *admin.NodeReport) {
		r.Certificates = []admin.Certificate{{File: "cert.pem", NotAfter: now.Add(d)}}
	})
}

// listValidFor is a revocation list that was issued for a day.
func listValidFor(d time.Duration) func(*Facts) {
	list := admin.RevocationList{From: now.Add(d - 24*time.Hour), Until: now.Add(d), Needed: true}
	return reporting(func(r *admin.NodeReport) { r.Lists = []admin.RevocationList{list} })
}

// The findings that faults of nodes bring about are tested on whole nodes, in integration/simulation.
func TestFindings(t *testing.T) {
	for _, tc := range []struct {
		change func(*Facts)
		want   string
	}{
		{func(*Facts) {}, ""},
		{func(f *Facts) {
			keys, err := policy.Parse(`{"ha-mode":"all","delivery-limit":3}`, false)
			if err != nil {
				t.Fatal(err)
			}
			f.Policies = []*state.Policy{{Vhost: "/", Name: "p", ApplyTo: "all", Definition: keys}}
		}, "warning policy_unmet"},
		{func(f *Facts) {
			delete(f.Reports, "c")
			f.NodesInOtherCluster = []string{"c"}
		}, "critical node_paused"},
		{func(f *Facts) { f.LastBackup = time.Time{} }, "note no_backup"},
		{func(f *Facts) { f.LastBackup = now.Add(-27 * time.Hour) }, "warning backup_old"},
		{func(f *Facts) { f.Standbys = []admin.Standby{{Name: "b", Age: time.Second}} }, "note standby"},
		{func(f *Facts) { f.Standbys = []admin.Standby{{Name: "b", Age: time.Hour}} }, "warning standby_behind"},
		{func(f *Facts) { f.Standbys = []admin.Standby{{Name: "b", Problem: "its disk is full"}} }, "warning standby_unfit"},
		{func(f *Facts) { f.Seal.Role = "leaving" }, "critical sealed"},
		{func(f *Facts) {
			q := f.Outlook.Queues[0]
			q.Type, q.Voters, q.Members = state.Quorum, 2, q.Members[:2]
			f.Outlook.Nodes[2].Witness = true
		}, "note queues_without_spare"},
		{reporting(func(r *admin.NodeReport) {
			r.Certificates = []admin.Certificate{{NotAfter: now.AddDate(1, 0, 0), Fault: "private key does not match public key"}}
		}), "warning certificate"},
		{reporting(func(r *admin.NodeReport) {
			r.Certificates = []admin.Certificate{{NotBefore: now.Add(time.Hour), NotAfter: now.AddDate(1, 0, 0)}}
		}), "critical certificate"},
		{reporting(func(r *admin.NodeReport) { r.DiskFault = "disk quota exceeded" }), "critical disk_unwritable"},
		{reporting(func(r *admin.NodeReport) { r.DiskFault, r.Status.Running = "input/output error", false }), "critical disk_unwritable"},
		{refusing(admin.Refusal{Kind: admin.RefusalDescriptors}, "b"), "critical clients_refused"},
		{refusing(admin.Refusal{Kind: admin.RefusalLogins}, "a", "b", "c"), "critical no_service, critical clients_refused"},
		{refusing(admin.Refusal{Kind: admin.RefusalAdoption, VHost: "/"}, "a", "b", "c"), "critical adoption_refusing"},
		{refusing(admin.Refusal{Kind: admin.RefusalNoListener}, "b"), "note no_listener"},
		{refusing(admin.Refusal{Kind: admin.RefusalClosed}, "a", "b", "c"), "critical no_service, warning node_suspended"},
		{reporting(func(r *admin.NodeReport) { r.Status.FilesUsed, r.Status.SocketsLimit = 81, 100 }), "warning clients_refused"},
		{func(f *Facts) { f.ConnectionLimits = map[string]int64{"/": 1} }, ""},
		{func(f *Facts) { f.ConnectionLimits = map[string]int64{"/": 0} }, "warning vhost_full"},
		{func(f *Facts) { f.ConnectionLimits, f.Limited = map[string]int64{"/": 0}, true }, ""},
		{func(f *Facts) {
			keys, err := policy.Parse(`{"federation-upstream":"far"}`, false)
			if err != nil {
				t.Fatal(err)
			}
			f.Policies = []*state.Policy{{Vhost: "/", Name: "p", ApplyTo: "all", Definition: keys}}
		}, "warning policy_unmet"},
		{reporting(func(r *admin.NodeReport) { r.LoginFaults = []admin.LoginFault{{Refuses: true}} }), "critical login_service"},
		{reporting(func(r *admin.NodeReport) { r.LoginFaults = []admin.LoginFault{{}} }), "warning login_service"},
		{reporting(func(r *admin.NodeReport) { r.Status.ClosedHTTPPorts = []string{"open port 1"} }), "warning port_closed"},
		{func(f *Facts) {
			f.QueueCount = 10
			reporting(func(r *admin.NodeReport) { r.Status.QueueLimit = 10 })(f)
		}, "critical queue_limit"},
		{letterCycle, "note dead_letters_multiply"},
		{keptLetters(3, 3, 0), "warning dead_letters_stuck"},
		{keptLetters(3, 5, 2), "warning dead_letters_stuck"},
		{keptLetters(3, 5, 100), ""},
		{keptLetters(3, 0, 0), ""},
		{listValidFor(3 * time.Hour), ""},
		{listValidFor(time.Hour), "warning certificate"},
		{listValidFor(-time.Second), "critical certificate"},
		{validFor(31 * 24 * time.Hour), ""},
		{validFor(29 * 24 * time.Hour), "warning certificate"},
		{validFor(-time.Second), "critical certificate"},
		{func(f *Facts) { f.Outlook.Nodes[1].Versions.Software = "2" }, "warning mixed_versions"},
		{func(f *Facts) { f.Cluster.FeatureFlags[0].State = "disabled" }, "warning flags_disabled"},
		{func(f *Facts) {
			f.Cluster.FeatureFlags[0].State, f.Outlook.Nodes[1].Versions.Features = "disabled", nil
		}, "warning mixed_versions"},
		{func(f *Facts) { f.Figures[1] = info.Figures{Known: true, LostMore: true} }, "critical messages_lost"},
		{func(f *Facts) { delete(f.Figures, 1) }, "warning queues_unknown"},
		{func(f *Facts) { delete(f.Reports, "b") }, "warning node_down"},
		{reporting(func(r *admin.NodeReport) {
			r.Sections = map[admin.ReportSection]admin.Outcome{admin.ReportDisk: {}}
		}), "warning node_down"},
		{reporting(func(r *admin.NodeReport) { r.Status.Running = false }), "warning node_starting"},
		{reporting(func(r *admin.NodeReport) { r.Links = []info.FederationLink{{Error: "refused"}} }), "warning links_failing"},
		{func(f *Facts) { f.Restores = []parameter.Restore{{Backup: "b"}} }, "warning restore_unfinished"},
		{linkQueue("shovel: s -> far:/", info.Figures{Messages: 1}), "warning link_queues_unread"},
		{linkQueue("federation: x -> far", info.Figures{Messages: 1}), "warning link_queues_unread"},
		{linkQueue("federation: x -> far", info.Figures{Messages: 1, Consumers: 1}), ""},
		{linkQueue("federation: x -> far", info.Figures{}), ""},
		{linkQueue("orders", info.Figures{Messages: 1}), ""},
		{reporting(func(r *admin.NodeReport) { r.Shovels = []info.Shovel{{State: "running"}} }), ""},
		{reporting(func(r *admin.NodeReport) { r.Shovels = []info.Shovel{{State: "blocked"}} }), "warning shovels_failing"},
		{func(f *Facts) { f.Shovels = []admin.QueueName{{Name: "nowhere"}} }, "warning shovels_failing"},
		{func(f *Facts) { f.Shovels, f.Limited = []admin.QueueName{{Name: "nowhere"}}, true }, ""},
		{func(f *Facts) {
			for i := range 2 {
				f.Cluster.Nodes[i].Zone, f.Outlook.Nodes[i].Zone = "east", "east"
			}
		}, "warning zone_majority"},
		{func(f *Facts) {
			f.LastBackup = time.Time{}
			for name := range f.Reports {
				f.Reports[name] = admin.NodeReport{Status: admin.NodeStatus{Running: true, Maintenance: true}}
			}
		}, "critical no_service, warning node_maintenance, note no_backup"},
	} {
		facts := healthy()
		tc.change(&facts)
		d := Examine(facts)
		var found []string
		for _, f := range d.Findings {
			found = append(found, f.Severity+" "+f.Kind)
		}
		wantHealthy := tc.want == "" || strings.HasPrefix(tc.want, "note")
		if got := strings.Join(slices.Compact(found), ", "); got != tc.want || d.Healthy != wantHealthy {
			t.Errorf("found %q, healthy %t; want %q", got, d.Healthy, tc.want)
		}
	}
}

func TestNamesStayArguments(t *testing.T) {
	f := healthy()
	f.Outlook.Queues[0].Name, f.Outlook.Queues[0].Status = "-q; it's", state.QueueDown
	if got, want := Examine(f).Findings[0].Command, `rabbitmqctl -n a why -p / -- '-q; it'\''s'`; got != want {
		t.Errorf("the command is %s, want %s", got, want)
	}
}

func TestDownQueuesShareOnlyWhatHoldsForAll(t *testing.T) {
	downWith := func(complete ...state.NodeIncarnation) *state.Queue {
		return &state.Queue{Status: state.QueueDown, Master: "c", LastSynchronised: complete, Members: []state.Member{
			{Node: "b", State: state.MemberJoining, JoinIndex: 1}, {Node: "c", State: state.MemberAway, JoinIndex: 1},
		}}
	}
	resumes, waits := downWith(state.NodeIncarnation{Node: "c"}, state.NodeIncarnation{Node: "b"}), downWith(state.NodeIncarnation{Node: "c"})
	for _, tc := range []struct {
		queues                []*state.Queue
		detail, cause, remedy string
	}{
		{[]*state.Queue{resumes, resumes}, "continues by itself from the copy on b", "One synchronised copy is back", "Start c if you can."},
		{[]*state.Queue{waits}, "waits for c,", "Every complete copy is on a node that is away", "Start c, with its volume mounted. If"},
		{[]*state.Queue{resumes, waits, resumes}, "continues by itself", "No copy is master", "Start any node that a queue waits for"},
	} {
		f := healthy()
		f.Outlook.Queues = tc.queues
		got := Examine(f).Findings[0]
		if !strings.HasPrefix(got.Subjects[0].Detail, tc.detail) || !strings.HasPrefix(got.Cause, tc.cause) ||
			!strings.HasPrefix(got.Remedy, tc.remedy) {
			t.Errorf("found %+v, want %q, %q and %q", got, tc.detail, tc.cause, tc.remedy)
		}
	}
}

func TestEveryKindIsInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range Kinds {
		if !strings.Contains(string(page), "\n### "+kind+"\n") {
			t.Errorf("the manual has no section on %s", kind)
		}
	}
	for _, heading := range regexp.MustCompile(`(?m)^### ([a-z_]+)$`).FindAllStringSubmatch(string(page), -1) {
		if !slices.Contains(Kinds, heading[1]) {
			t.Errorf("the manual has a section on %s, which Kinds lacks", heading[1])
		}
	}
}
