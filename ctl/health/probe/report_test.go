package probe

import (
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/stall"
	"warren/metadata/state"
)

func TestSectionThatHangsHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r admin.NodeReport
		disk := make(chan string)
		all := probes{
			admin.ReportDisk: into(&r.DiskFault, infallible(func() string { return <-disk })),
			admin.ReportProtocols: into(&r.Protocols, infallible(func() []string {
				time.Sleep(time.Second / 2)
				return []string{"amqp"}
			})),
			admin.ReportStatus: func(context.Context) (func(), error) { return nil, errors.New("broken") },
			admin.ReportTLS:    func(context.Context) (func(), error) { panic("nobody has asked for it") },
		}
		began := time.Now()
		r.Sections = all.run(t.Context(), new(stall.Guard), "a", map[admin.ReportSection]time.Duration{
			admin.ReportDisk: time.Second, admin.ReportProtocols: time.Second, admin.ReportStatus: time.Second,
			"new": 0,
		})
		disk <- "late"
		synctest.Wait()
		want := admin.NodeReport{Protocols: []string{"amqp"}, Sections: map[admin.ReportSection]admin.Outcome{
			admin.ReportDisk:      {Reason: stall.ErrNoAnswer.Error()},
			admin.ReportProtocols: {State: admin.OutcomeFine},
			admin.ReportStatus:    {State: admin.OutcomeFailed, Reason: "broken"},
			"new":                 {Unsupported: true},
		}}
		if took := time.Since(began); !reflect.DeepEqual(r, want) || took != time.Second+slack {
			t.Errorf("after %v: %+v", took, r)
		}
	})
}

func TestReportOfASuspendedNodeThatKnowsOnlyItsStatus(t *testing.T) {
	record := &state.Node{Status: state.NodeRunning, Addresses: state.Addresses{Internode: "b:1", AMQP: "b:2"}}
	status := func() admin.NodeStatus { return admin.NodeStatus{Running: true, Listeners: RecordedListeners(record)} }
	o := olderNode{
		Node: admin.NewHandlers(nil, []admin.Handler{admin.HandleQuery(admin.Status, infallible(status))}), record: record,
		dial: func(context.Context, string, time.Duration) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
	}
	var r admin.NodeReport
	timeouts := map[admin.ReportSection]time.Duration{}
	for s := range new(Prober).ownProbes(&r) {
		timeouts[s] = time.Minute
	}
	r.Sections = o.probes(&r).run(t.Context(), new(stall.Guard), "b", timeouts)
	if len(r.Missing()) > 0 || r.Fine(admin.ReportDisk) || !r.Fine(admin.ReportStatus) {
		t.Errorf("the sections are %+v", r.Sections)
	}
	if len(r.Refusals) != 1 || r.Refusals[0].Kind != admin.RefusalClosed || len(r.Listeners) != 1 ||
		!slices.Equal(r.Protocols, []string{"amqp"}) {
		t.Errorf("refusals %v, listeners %v, protocols %v", r.Refusals, r.Listeners, r.Protocols)
	}
}
