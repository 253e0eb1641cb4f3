package admin

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"
)

func TestRequestMayTakeAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var given time.Duration
		c, conn, _ := connect(t, NewHandlers(nil, []Handler{HandleQuery(Status, func(ctx context.Context, _ None) (NodeStatus, error) {
			deadline, _ := ctx.Deadline()
			given = time.Until(deadline)
			return NodeStatus{}, nil
		})}))
		// A tool that asks for more gets no more.
		exchange(t, conn, frame(t, map[string]any{"v": 1, "cmd": string(Status), "args": None{}, "timeout": (2 * time.Hour).Milliseconds()}))
		if given != time.Hour {
			t.Errorf("a request for two hours was given %s", given)
		}
		given = 0
		if _, err := Status.Ask(t.Context(), c, None{}); err != nil || given != time.Hour {
			t.Errorf("a request without a deadline was given %s: %v", given, err)
		}
	})
}

// The connection is idle only when all its requests are answered, and from then on.
func TestLongRequestsKeepTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = idleTimeout + idleTimeout/3
		_, conn, served := connect(t, NewHandlers(nil, []Handler{HandleAction(SetPolicy, func(context.Context, info.Policy) error {
			time.Sleep(each)
			return nil
		})}))
		began := time.Now()
		raw := frame(t, map[string]any{"v": 1, "cmd": string(SetPolicy), "args": info.Policy{}})
		// The second request is read before the first has ended.
		go func() { _, _ = conn.Write(slices.Concat(raw, raw)) }()
		for i := range 2 {
			var a answer
			if err := readFrame(bufio.NewReader(conn), &a, MaxAnswer); err != nil || a.Kind != kindEnd {
				t.Fatalf("answer %d after %s: %+v, %v", i+1, time.Since(began), a, err)
			}
		}
		<-served
		if time.Since(began) != 2*each+idleTimeout {
			t.Errorf("the connection was closed %s after the last answer, want %s", time.Since(began)-2*each, idleTimeout)
		}
	})
}

func TestToolRefusesMoreThan256MiBOfDefinitions(t *testing.T) {
	if _, err := PackDefinitions(make([]byte, 256<<20+1)); !strings.Contains(fmt.Sprint(err), "more than 268435456: split it") {
		t.Errorf("got %v, want a refusal with the limit", err)
	}
}
