package shovel

import (
	"context"
	"net"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// startRemote is start for a source that is reached over the network.
func (s *site) startRemote(memory *StartedShovels, options string) {
	record := s.record
	record.Name, record.Vhost = "s", "/"
	record.Value = `{"src-uri":"amqp://guest:` + bt.Password + `@old` + options +
		`","dest-uri":"amqp://","src-queue":"q","dest-queue":"q","src-delete-after":"queue-length"}`
	toOld := func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		s.old.ServeConn(far, s.old.Server, nil)
		return near, nil
	}
	cfg := Config{
		Dialer: bridge.Dialer{Local: bt.Local(s.here), Network: toOld}, TakeoverDelay: 5 * time.Second, View: s.old.Meta.View, Started: memory,
		RecordProgress: func(context.Context, *state.NoteProgress) error { return nil },
		Find:           func(string, string) *state.Parameter { return &record },
		Remove:         func(context.Context, *state.Parameter) error { s.removed.Store(true); return nil },
	}
	s.jobs.Set([]bridge.Job{cfg.Job(&record)})
	bt.Settle()
}

func TestQueueLengthIncludesWhatALostConnectionHolds(t *testing.T) {
	for name, tc := range map[string]struct {
		interrupt func(*site)
		held      time.Duration
	}{
		"a silent node": {func(s *site) {
			s.record = state.Parameter{Version: 1, Term: 2, PreviousRunnerMayRun: true}
			s.startRemote(nil, "")
		}, 34 * time.Second},
		"a long heartbeat": {func(s *site) {
			s.record = state.Parameter{Version: 1, Term: 2}
			s.startRemote(nil, "?heartbeat=60")
		}, 179 * time.Second},
		"a time without a majority": {func(s *site) {
			memory := &StartedShovels{}
			s.startRemote(memory, "/missing")
			s.jobs.Set(nil)
			bt.Settle()
			s.startRemote(memory, "")
		}, 29 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				ch, lost := s.old.Channel()
				for range 2 {
					_, _, err := ch.Get("q", false)
					must.Succeed(t, err)
				}
				tc.interrupt(s)
				bt.Pass(tc.held)
				s.is(bridge.Blocked, "may hold messages for a lost connection")
				must.Succeed(t, lost.Close())
				bt.Pass(5 * time.Second)
				s.is(bridge.Terminated, "done")
				s.hold("", "cdeab")
			})
		})
	}
}
