package reconcile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func readFile(t testing.TB, name string) string {
	text, err := os.ReadFile(name)
	must.Succeed(t, err)
	return string(text)
}

// richCluster has every kind of object, with altered queues, and with what only clients and the broker can declare.
func richCluster(t *testing.T) *cluster {
	c, file := newCluster(t), readFile(t, "testdata/rich.json")
	c.apply(file, Options{})
	altered := strings.NewReplacer(`"x-message-ttl": 3000`, `"x-max-length": 7`, `"x-max-priority": 5, "x-queue-type": "classic"`, `"x-queue-type": "quorum"`,
		`"type": "quorum", "arguments": {"x-delivery-limit": 5}`, `"type": "classic"`).Replace(file)
	if p := c.apply(altered, Options{}); len(p.Alterations) != 3 {
		t.Fatalf("three queues should be altered:\n%s", printed(p))
	}
	// JSON cannot tell these types from others.
	widths := door.Table{
		"byte": int8(1), "short": int16(2), "int": int32(3), "whole": 4.0, "float": float32(0.1), "bytes": []byte{0xff}, "time": field.Timestamp(5),
		"decimal": field.Decimal{Scale: 1, Value: 15}, "nested": door.Table{"list": []any{int16(1), "<&>"}},
	}
	c.declare("of a client", widths)
	c.declare("narrow", door.Table{"x-message-ttl": int16(1000)})
	c.bind("by-header", "of a client", "", widths)
	c.declare(state.ShovelBuffer+"mover", nil)
	c.bind("orders", state.ShovelBuffer+"mover", "#", nil)
	c.do(&state.DeclareQueue{Vhost: "v", Name: "reply", Exclusive: true, Owner: state.Owner{Node: "a", Incarnation: 1}, Node: "a"})
	c.bind("orders", "reply", "r", nil)
	// The default type is set after the classic queues, and the limit is below their number.
	c.do(&state.PutVhost{Name: "v", DefaultQueueType: "quorum"}, &state.SetVhostLimits{Vhost: "v", Limits: []state.Limit{{Name: state.LimitQueues, Value: 2}}})
	return c
}

// checkExport checks that a cluster's export applies to that cluster without drift, and gives an empty cluster the same export.
func checkExport(t *testing.T, c *cluster) {
	t.Helper()
	exported := c.export()
	if p := c.apply(exported, Options{Prune: true, Owner: "export"}); p.Report.Differs() || p.Report.Unmanaged > 0 {
		t.Errorf("the export differs from its own cluster, and lacks %d objects:\n%s", p.Report.Unmanaged, printed(p))
	}
	if after := c.export(); after != exported {
		t.Errorf("the export has changed from\n%s\nto\n%s", exported, after)
	}
	empty := newCluster(t)
	empty.apply(exported, pruning)
	if copied := empty.export(); copied != exported {
		t.Errorf("the export of the copy is\n%s\nwant\n%s", copied, exported)
	}
}

func TestExportAppliesWithoutDrift(t *testing.T) {
	checkExport(t, richCluster(t))
}

func TestExportsOfRabbitMQApplyWithoutDrift(t *testing.T) {
	names, err := filepath.Glob("../check/testdata/*.json")
	if err != nil || len(names) < 4 {
		t.Fatalf("found %d files: %v", len(names), err)
	}
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			c := newCluster(t)
			if p := c.apply(readFile(t, name), pruning); p.Report.Added == 0 || strings.Contains(printed(p), "its key") {
				t.Errorf("the plan says:\n%s", printed(p))
			}
			checkExport(t, c)
		})
	}
}

// A client can store bindings that an export shows as equal, or with other bytes.
func TestBindingsThatJSONCannotTellApart(t *testing.T) {
	c, empty := newCluster(t), inV(`"queues":[{"name":"q"}]`)
	c.apply(empty, Options{})
	c.bind("amq.headers", "q", "", door.Table{"n": int8(1)})
	c.bind("amq.headers", "q", "", door.Table{"n": int32(1)})
	c.bind("amq.direct", "q", "\xff\xfe", nil)
	wantLines(t, c.apply(c.export(), pruning))
	wantLines(t, c.apply(empty, pruning), "remove binding amq.direct -> q '\ufffd\ufffd'", "remove binding amq.headers -> q '' [n 1>]")
	if left := c.s.Bindings("v"); len(left) > 0 {
		t.Errorf("%d bindings are left", len(left))
	}
}
