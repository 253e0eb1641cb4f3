package management

import (
	"context"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestListWithoutStatisticsAsksNoMaster(t *testing.T) {
	asked := false
	a := newAPI(t, nil, admin.HandleList(admin.ListQueues, func(_ context.Context, q admin.QueueQuery) ([]info.Queue, error) {
		asked = q.Figures
		return []info.Queue{named("orders", 7)}, nil
	}))
	for query, lengths := range map[string]bool{
		"": false, "&page=1": false, "&lengths_age=60&lengths_incr=5": false, "&enable_queue_totals=true": true, "&columns=name,messages": true,
	} {
		text := ask(a, "GET", "/api/queues?disable_stats=true"+query, "management", "").Body.String()
		has := func(part string) bool { return strings.Contains(text, part) }
		if asked != lengths || has(`"messages":7`) != lengths || !has(`"name":"orders"`) || has("_details") || has("leader") {
			t.Errorf("%q answers %s; masters were asked: %t", query, text, asked)
		}
	}
}
