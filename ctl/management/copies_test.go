package management

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
)

// placed makes a queue with its master on rabbit@a and a mirror on each node named, synchronised unless a ? follows.
func placed(name, status string, mirrors ...string) admin.QueueCopies {
	q := admin.QueueCopies{VHost: "/", Name: name, Status: status, Master: "rabbit@a", Mirrored: true, Wanted: 1 + len(mirrors),
		Copies: []admin.Copy{{Node: "rabbit@a", State: "up", Synchronised: true}}}
	for _, m := range mirrors {
		node, unsynchronised := strings.CutSuffix(m, "?")
		q.Copies = append(q.Copies, admin.Copy{Node: node, State: "up", Synchronised: !unsynchronised})
	}
	return q
}

func TestCopies(t *testing.T) {
	a := newAPI(t, nil, append(queueHandlers(named("safe", 5), named("spare", 9), named("risky", 7), named("down", 0)),
		admin.HandleList(admin.ListCopies, func(context.Context, admin.ObjectName) ([]admin.QueueCopies, error) {
			return []admin.QueueCopies{
				placed("safe", "running", "rabbit@b", "rabbit@c"), placed("spare", "running", "rabbit@b"), placed("risky", "running", "rabbit@b?"),
				placed("down", "down", "rabbit@b?"), {VHost: "/", Name: "reply", Exclusive: true, Master: "rabbit@a"},
			}, nil
		}))...)
	for query, want := range map[string]string{
		"": "down risky spare safe", "?sort=name": "safe spare risky down", "?sort=messages": "spare risky safe down", "?name=s&page_size=2": "risky spare",
		"?sort=messages&sort_reverse=true&page_size=1": "down",
	} {
		var got struct {
			Nodes []nodeCopyCounts
			Items []queueCopiesRow
		}
		w := ask(a, "GET", "/api/copies"+query, "management", "")
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
			t.Fatalf("%s: %v in %s", query, err, w.Body)
		}
		var names []string
		for _, q := range got.Items {
			names = append(names, q.Name)
		}
		if strings.Join(names, " ") != want {
			t.Errorf("%s: %v, want %s", query, names, want)
		}
		if len(got.Nodes) != 2 || got.Nodes[0] != (nodeCopyCounts{Name: "rabbit@a", Running: true, Status: "running", Masters: 4, Copies: 4, Critical: 1}) {
			t.Errorf("%s: %+v", query, got.Nodes)
		}
	}
	if w := ask(a, "GET", "/api/copies?sort=colour", "management", ""); w.Code != 400 {
		t.Errorf("an unknown order: %d %s", w.Code, w.Body)
	}
}

func TestSynchronisations(t *testing.T) {
	a := newAPI(t, nil, admin.HandleList(admin.ListSynchronisations, func(context.Context, admin.None) ([]admin.Synchronisation, error) {
		running := info.Queue{VHost: "/", Name: "q", Figures: info.Figures{Known: true, Syncing: true, SyncMessages: 5, SyncToGo: 15}}
		waiting := info.Queue{VHost: "/", Name: "a", Figures: info.Figures{Known: true}}
		return []admin.Synchronisation{{Queue: waiting, Manual: true}, {Queue: running}, {Queue: info.Queue{VHost: "closed"}}}, nil
	}))
	w := ask(a, "GET", "/api/synchronisations?columns=queue,running,messages,messages_to_go", "management", "")
	if want := `[{"messages":5,"messages_to_go":15,"queue":"q","running":true},{"messages":0,"messages_to_go":0,"queue":"a","running":false}]`; w.Body.String() != want {
		t.Errorf("%s, want %s", w.Body, want)
	}
	w = ask(a, "GET", "/api/synchronisations?columns=seconds_to_go", "management", "")
	if want := `[{"seconds_to_go":null},{"seconds_to_go":null}]`; w.Body.String() != want {
		t.Errorf("without a rate: %s, want %s", w.Body, want)
	}
}

func TestEvents(t *testing.T) {
	var last atomic.Pointer[history.Query]
	a := newAPI(t, nil, admin.HandleList(admin.History, func(_ context.Context, q history.Query) ([]history.Event, error) {
		last.Store(&q)
		return []history.Event{{Index: 7, Time: 1_800_000_000_000, Kind: history.Promotion, VHost: "/", Queue: "q", Node: "rabbit@b", Text: "moved"}}, nil
	}))
	w := ask(a, "GET", "/api/events?since=2027-01-01T00:00:00Z&kind=promotion,loss&limit=5", "management", "")
	// Both nodes know of it.
	if want := `[{"time":"2027-01-15T08:00:00.000Z","kind":"promotion","vhost":"/","queue":"q","node":"rabbit@b","text":"moved"}]`; w.Body.String() != want {
		t.Errorf("%s, want %s", w.Body, want)
	}
	if asked := last.Load(); len(asked.Kinds) != 2 || asked.Limit != 5 || asked.Since != 1_798_761_600_000 || len(asked.VHosts) != 1 {
		t.Errorf("%+v", asked)
	}
	for _, query := range []string{"since=yesterday", "limit=0", "limit=x", "kind=party"} {
		if w := ask(a, "GET", "/api/events?"+query, "management", ""); w.Code != 400 {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		}
	}
}

func TestChangeOfAUserIsInTheHistoryOnlyForMonitoring(t *testing.T) {
	a := newAPI(t, nil, admin.HandleList(admin.History, func(context.Context, history.Query) ([]history.Event, error) {
		return []history.Event{
			{Time: 1_800_000_000_000, Kind: history.Change, Node: "rabbit@b", Text: "the change deletes user 'ann'"},
			{Time: 1_800_000_000_001, Kind: history.Change, VHost: "/", Node: "rabbit@b", Text: "queue 'q' was altered"},
		}, nil
	}))
	for tag, seesUsers := range map[string]bool{"management": false, "policymaker": false, "monitoring": true, "administrator": true} {
		body := ask(a, "GET", "/api/events", tag, "").Body.String()
		if strings.Contains(body, "ann") != seesUsers || !strings.Contains(body, "was altered") {
			t.Errorf("a user with the tag %s gets %s", tag, body)
		}
	}
}

func TestPromotionWithLossIsConfirmed(t *testing.T) {
	promoted := false
	a := newAPI(t, nil, append(queueHandlers(named("q", 1)),
		admin.HandleQuery(admin.PlanPromotion, func(context.Context, admin.QueueOnNode) (admin.PromotionPlan, error) {
			return admin.PromotionPlan{Node: "rabbit@b", LastMaster: "rabbit@a", Messages: 3}, nil
		}),
		admin.HandleAction(admin.PromoteQueue, func(context.Context, admin.PromotionPlan) error { promoted = true; return nil }))...)
	w := ask(a, "POST", "/api/queues/%2F/q/actions", "administrator", `{"action":"promote"}`)
	if w.Code != 400 || !strings.Contains(w.Body.String(), "holds 3 messages, but may lack some that rabbit@a had") || promoted {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := ask(a, "POST", "/api/queues/%2F/q/actions", "administrator", `{"action":"promote","accept_loss":true}`); w.Code != 204 || !promoted {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
