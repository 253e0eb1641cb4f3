package server

import (
	"context"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

// lengths answers with the number of messages of each queue. The master of a queue that is not listed never answers.
func lengths(messages map[string]uint64) figuresFunc {
	return func(ctx context.Context, queues []*state.Queue, row func(*state.Queue, info.Figures) error) (bool, error) {
		for _, q := range queues {
			n, known := messages[q.Name]
			if !known {
				<-ctx.Done()
			}
			if err := row(q, info.Figures{Known: known, Messages: n}); err != nil {
				return false, err
			}
		}
		return ctx.Err() == nil, nil
	}
}

func singleCopiesOf(t *testing.T, m *brokertest.Metadata, policy string, messages map[string]uint64) admin.SingleCopies {
	t.Helper()
	var queues []*state.Queue
	m.View(func(s *state.State) { queues = s.VhostQueues("/") })
	got, err := countSingleCopies(t.Context(), queuesUnderPolicy(queues, admin.PolicyTrial{Policy: info.Policy{Name: policy}}), lengths(messages))
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestSingleCopiesAreThoseThatWaitForSyncQueue(t *testing.T) {
	messages := map[string]uint64{"q-short": 2, "q-long": 30, "q-empty": 0, "q-synchronised": 400, "other": 5000}
	nothing := admin.SingleCopies{Names: []string{}}
	for definition, want := range map[string]admin.SingleCopies{
		`{"ha-mode":"all"}`:                            {Messages: 32, Queues: 2, Names: []string{"q-long", "q-short"}},
		`{"ha-mode":"all","ha-sync-mode":"automatic"}`: nothing,
		`{"ha-mode":"exactly","ha-params":1}`:          nothing,
		`{"max-length":100000}`:                        nothing,
	} {
		m := brokertest.NewMetadata(t, "b", "c")
		ids := map[string]uint64{}
		for name := range messages {
			ids[name] = m.Declare(name, brokertest.Self).ID
		}
		m.SetPolicy("^other", `{"ha-mode":"all"}`)
		m.SetPolicy("^q", definition)
		if _, mirrored := m.Queue(ids["q-synchronised"]).Member("b"); mirrored {
			m.Mirror(ids["q-synchronised"], "b")
		}
		if got := singleCopiesOf(t, m, "^q", messages); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", definition, got, want)
		}
	}
}

func TestSilentMastersLeaveSingleCopiesUncounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := brokertest.NewMetadata(t, "b")
		for i := range 8 {
			m.Declare(fmt.Sprint("q", i), brokertest.Self)
		}
		m.SetPolicy("^q", `{"ha-mode":"all"}`)
		began := time.Now()
		got := singleCopiesOf(t, m, "^q", map[string]uint64{"q7": 9})
		want := admin.SingleCopies{Messages: 9, Queues: 1, Uncounted: 7, Names: []string{"q7", "q0", "q1", "q2", "q3"}}
		if took := time.Since(began); !reflect.DeepEqual(got, want) || took > countTimeout {
			t.Errorf("got %+v after %s, want %+v", got, took, want)
		}
	})
}
