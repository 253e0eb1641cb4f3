package probe

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/watchdog"
)

func TestSectionThatHangsHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r admin.NodeReport
		disk := make(chan string)
		all := probes{
			admin.ReportDisk: probeInto(&r.DiskFault, asQueryHandler(func() string { return <-disk })),
			admin.ReportProtocols: probeInto(&r.Protocols, asQueryHandler(func() []string {
				time.Sleep(time.Second / 2)
				return []string{"amqp"}
			})),
			admin.ReportStatus: func(context.Context) (func(), error) { return nil, errors.New("broken") },
			admin.ReportTLS:    func(context.Context) (func(), error) { panic("nobody has asked for it") },
		}
		began := time.Now()
		r.Sections = all.run(t.Context(), new(watchdog.Guard), "a", map[admin.ReportSection]time.Duration{
			admin.ReportDisk: time.Second, admin.ReportProtocols: time.Second, admin.ReportStatus: time.Second,
			"new": 0,
		})
		disk <- "late"
		synctest.Wait()
		want := admin.NodeReport{Protocols: []string{"amqp"}, Sections: map[admin.ReportSection]admin.Outcome{
			admin.ReportDisk:      {Reason: watchdog.ErrNoAnswer.Error()},
			admin.ReportProtocols: {State: admin.OutcomeCompleted},
			admin.ReportStatus:    {State: admin.OutcomeFailed, Reason: "broken"},
			"new":                 {Unsupported: true},
		}}
		if took := time.Since(began); !reflect.DeepEqual(r, want) || took != time.Second+slack {
			t.Errorf("after %v: %+v", took, r)
		}
	})
}
