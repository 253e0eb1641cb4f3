package management

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

func TestOnlyThePageIsExaminedAndOnlyIfAsked(t *testing.T) {
	var examined []string
	a := newAPI(t, nil, append(queueHandlers(named("a", 3), named("b", 2), named("c", 1)),
		admin.HandleList(admin.ExamineQueues, func(_ context.Context, names []admin.QueueName) ([]admin.QueueDiagnosis, error) {
			for _, n := range names {
				examined = append(examined, n.Name)
			}
			return []admin.QueueDiagnosis{{Queue: names[0]}}, nil // the second has no answer
		}))...)
	if w := ask(a, http.MethodGet, "/api/queues", "management", ""); examined != nil || strings.Contains(w.Body.String(), "warren_findings") {
		t.Errorf("a plain list has examined %v: %s", examined, w.Body)
	}
	w := ask(a, http.MethodGet, "/api/queues?columns=name,warren_findings,warren_failure_rates&page=1&page_size=2&sort=messages", "management", "")
	const want = `[{"name":"c","warren_failure_rates":null,"warren_findings":[]},{"name":"b","warren_failure_rates":null,"warren_findings":null}]`
	if !slices.Equal(examined, []string{"c", "b"}) || !strings.Contains(w.Body.String(), want) {
		t.Errorf("a page has examined %v: %s", examined, w.Body)
	}
}

func TestRingOfHealthyQueueHasEmptyFindings(t *testing.T) {
	a := newAPI(t, nil, append(queueHandlers(named("a", 0)),
		admin.HandleQuery(admin.Ring, func(context.Context, admin.ObjectName) (admin.RingInfo, error) {
			return admin.RingInfo{Status: "running"}, nil
		}))...)
	if w := ask(a, http.MethodGet, "/api/queues/%2F/a/ring", "administrator", ""); !strings.Contains(w.Body.String(), `"findings":[]`) {
		t.Errorf("the answer does not say that the queue was examined: %d %s", w.Code, w.Body)
	}
}

func TestOnlyLiveRequestsCanBeHidden(t *testing.T) {
	isLive := door.Table{liveDetail: true}.Describe()
	a := newAPI(t, nil, admin.HandleList(admin.ListConnections, func(context.Context, admin.None) ([]info.Connection, error) {
		return []info.Connection{
			{User: "page", PeerPort: 1, Protocol: info.ProtocolHTTP, Details: isLive}, {User: "trace", PeerPort: 2, Protocol: info.ProtocolHTTP},
			{User: "client", PeerPort: 3, Properties: isLive, Details: isLive},
		}, nil
	}))
	for query, want := range map[string]string{
		"": `[{"user":"page"},{"user":"trace"},{"user":"client"}]`, "&warren_hide_live=true": `[{"user":"trace"},{"user":"client"}]`,
	} {
		if w := ask(a, http.MethodGet, "/api/connections?columns=user"+query, "monitoring", ""); strings.TrimSpace(w.Body.String()) != want {
			t.Errorf("%q: %s, want %s", query, w.Body, want)
		}
	}
}
