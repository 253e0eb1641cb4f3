package metrics

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"reflect"
	"regexp"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// withObjects is a node whose queues, connections, channels, exchanges and virtual hosts have the value count in each of their figures.
type withObjects struct {
	admin.Node
	count uint64
}

// fill sets all unsigned numbers of a struct, and all counts of messages in it.
func (n withObjects) fill(v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[info.Messages]():
		counts := make([]uint64, info.NumOperations)
		for i := range counts {
			counts[i] = n.count
		}
		v.Set(reflect.ValueOf(info.Messages{Counts: counts}))
	case v.Kind() == reflect.Uint64 && v.CanSet():
		v.SetUint(n.count)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			n.fill(v.Field(i))
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			n.fill(v.Index(i))
		}
	}
}

func (n withObjects) Call(ctx context.Context, request string, args any, row func(any) error) error {
	return n.Node.Call(ctx, request, args, func(answer any) error {
		switch a := answer.(type) {
		case admin.NodeActivity:
			n.fill(reflect.ValueOf(a.Traffic))
			n.fill(reflect.ValueOf(a.Streams))
		case admin.NodeClients:
			n.fill(reflect.ValueOf(&a).Elem())
		case info.Queue:
			n.fill(reflect.ValueOf(&a).Elem())
			answer = a
		}
		return row(answer)
	})
}

// A counter that sums over the existing objects would fall when one of them ends.
func TestNoCounterIsASumOverObjects(t *testing.T) {
	counters := func(count uint64) []string {
		w := httptest.NewRecorder()
		handler := New(config.Default().Prometheus, withObjects{everything{node()}, count}, NodeInfo{}, slog.New(slog.DiscardHandler))
		handler.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		return regexp.MustCompile(`(?m)^\w+_total[ {].*`).FindAllString(w.Body.String(), -1)
	}
	idle, busy := counters(0), counters(1000)
	if len(idle) < 50 || len(idle) != len(busy) {
		t.Fatalf("the scrapes have %d and %d counters", len(idle), len(busy))
	}
	for i := range idle {
		if idle[i] != busy[i] {
			t.Errorf("a counter depends on the objects that exist: %s, %s", idle[i], busy[i])
		}
	}
}
