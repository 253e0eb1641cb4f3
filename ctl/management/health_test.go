package management

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

type alarmedNode struct{ fakeNode }

func (n *alarmedNode) Self() admin.Node { return n }

func (n *alarmedNode) Call(ctx context.Context, request string, args any, row func(any) error) error {
	switch request {
	case string(admin.Refusals), string(admin.ShortOfDescriptors):
		return nil
	case string(admin.ClusterStatus):
		return row(admin.Cluster{Alarms: []info.Alarm{{Node: "b", Text: "Some alarm on node b", Resource: info.ResourceMemory}}})
	}
	return n.fakeNode.Self().Call(ctx, request, args, row)
}

func TestResourceOfAnAlarmDoesNotDependOnItsText(t *testing.T) {
	a := New(&alarmedNode{}, Config{Management: config.Default().Management}, slog.New(slog.DiscardHandler))
	defer a.Close()
	w := ask(a, http.MethodGet, "/api/health/checks/alarms", "administrator", "")
	if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), `"resource":"memory"`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
