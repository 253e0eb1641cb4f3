package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func withPolicy(t *testing.T, definition string) func(*Facts) {
	keys, err := policy.Parse(definition, false)
	if err != nil {
		t.Fatal(err)
	}
	return func(f *Facts) { f.Outlook.Queues[0].Effective, f.Outlook.Queues[0].Durable = keys, true }
}

// counts are the statistics of something that was last used some time ago.
func counts(ago time.Duration, deeds map[info.Operation]uint64) info.Messages {
	m := info.Messages{Counts: make([]uint64, info.NumOperations), Rates: make([]float64, info.NumOperations), Since: clock.Real(now.Add(-ago).UnixMilli())}
	for deed, n := range deeds {
		m.Counts[deed] = n
	}
	return m
}

func TestQueuesAreMarkedByTheDoctorsFindings(t *testing.T) {
	figures := func(of info.Figures) func(*Facts) {
		return func(f *Facts) { of.Known = true; f.Figures[1] = of }
	}
	oneCopy := func(exclusive bool) func(*Facts) {
		return func(f *Facts) {
			withPolicy(t, `{"ha-mode":"all"}`)(f)
			q := f.Outlook.Queues[0]
			q.Members, q.Exclusive = q.Members[:1], exclusive
		}
	}
	stuck := func(hasRoom bool) func(*Facts) {
		return func(f *Facts) {
			f.Backlogs = map[uint64]*admin.BacklogDiagnosis{1: {Cause: admin.BacklogStuck, NeedsAttention: true, Text: "It holds.", HasRoom: hasRoom}}
		}
	}
	expired, recently := info.Discards{Expired: 3}, counts(time.Minute, nil)
	// full is a queue at its limit with these rates a second.
	full := func(o info.Overflow, dropped, delivered float64) func(*Facts) {
		stats := info.Messages{Rates: make([]float64, info.NumOperations)}
		stats.Rates[info.Delivered] = delivered
		return figures(info.Figures{Overflow: &o, FailureRates: &info.FailureRates{Dropped: dropped}, MessageStats: stats})
	}
	for name, tc := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"healthy":          {func(*Facts) {}, ""},
		"exclusive":        {oneCopy(true), ""},
		"lost its mirrors": {oneCopy(false), "bad warning queues_one_disk"},
		"unmirrored by choice": {func(f *Facts) {
			q := f.Outlook.Queues[0]
			q.Members, q.Durable = q.Members[:1], true
		}, ""},
		"rejecting":         {figures(info.Figures{Rejections: &info.Rejections{}}), "bad warning consumers_failing"},
		"stuck":             {stuck(false), "warn note consumers_stuck"},
		"holds a batch":     {stuck(true), "off note consumers_stuck"},
		"expiring":          {figures(info.Figures{Discarded: expired, MessageStats: recently}), "warn note messages_expiring"},
		"pushes out":        {full(info.Overflow{}, 10, 0), "warn note messages_pushed_out"},
		"delivers a tenth":  {full(info.Overflow{}, 9, 1), "warn note messages_pushed_out"},
		"delivers half":     {full(info.Overflow{}, 5, 5), ""},
		"full and idle":     {full(info.Overflow{}, 0, 0), ""},
		"full and refusing": {full(info.Overflow{Refuses: true}, 10, 0), ""},
		"full with letters": {full(info.Overflow{Lettered: true}, 10, 0), ""},
		"expired once":      {figures(info.Figures{Discarded: expired, MessageStats: counts(2*time.Hour, nil)}), ""},
		"has a consumer":    {figures(info.Figures{Discarded: expired, MessageStats: recently, Consumers: 1}), ""},
		"is polled":         {figures(info.Figures{Discarded: expired, MessageStats: counts(0, map[info.Operation]uint64{info.GetNoAck: 1})}), ""},
		"delays":            {figures(info.Figures{Discarded: info.Discards{Expired: 3, DeadLettered: 3}, MessageStats: recently}), ""},
		"parks":             {figures(info.Figures{Discarded: expired, Messages: 1, ConsumerProgress: &info.ConsumerProgress{Death: "rejected"}}), ""},
	} {
		f := healthy()
		tc.change(&f)
		whole := Examine(f).Findings
		var got []string
		for _, found := range ExamineQueues(f)[0].Findings {
			got = append(got, found.Mark+" "+found.Severity+" "+found.Kind)
			if !slices.ContainsFunc(whole, func(w admin.Finding) bool { return w.Kind == found.Kind && w.Mark == found.Mark }) {
				t.Errorf("%s: the doctor has %+v, and not %+v", name, whole, found)
			}
		}
		if strings.Join(got, ", ") != tc.want {
			t.Errorf("%s: the queue has %q, want %q", name, got, tc.want)
		}
	}
}

func TestMoreQueuesAreMarkedThanAFindingNames(t *testing.T) {
	f := healthy()
	f.Outlook.Queues = nil
	for i := range 2*namedSubjects + 1 {
		f.Outlook.Queues = append(f.Outlook.Queues, &state.Queue{ID: uint64(i), Name: fmt.Sprint(i), Status: state.QueueDown})
	}
	all := ExamineQueues(f)
	unmarked := slices.IndexFunc(all, func(d admin.QueueDiagnosis) bool { return len(d.Findings) != 1 })
	if len(all) != len(f.Outlook.Queues) || unmarked >= 0 {
		t.Errorf("%d of %d queues have a row, and number %d has no mark", len(all), len(f.Outlook.Queues), unmarked)
	}
}

func TestUnroutableMessagesAreANote(t *testing.T) {
	dropping := counts(0, map[info.Operation]uint64{info.Dropped: 5, info.Routed: 90})
	dropping.Rates[info.Dropped] = 1
	for name, tc := range map[string]struct {
		messages      info.Messages
		limited, want bool
	}{
		"at present":        {dropping, false, true},
		"in a hidden vhost": {dropping, true, false},
		"rare, but all":     {counts(time.Minute, map[info.Operation]uint64{info.Dropped: 5}), false, true},
		"long ago":          {counts(time.Hour, map[info.Operation]uint64{info.Dropped: 5}), false, false},
		"cured":             {counts(0, map[info.Operation]uint64{info.Dropped: 5, info.Routed: 1}), false, false},
	} {
		f := healthy()
		f.Limited, f.Traffic = tc.limited, []info.Traffic{{VHost: "/", OfExchange: true, Exchange: "x", Messages: tc.messages}}
		if d := Examine(f); !d.Healthy || (len(d.Findings) == 1 && d.Findings[0].Kind == "messages_unroutable") != tc.want {
			t.Errorf("%s: the diagnosis is %+v", name, d)
		}
	}
}

func TestChecklistForProduction(t *testing.T) {
	listening := func(listeners ...info.Listener) func(*Facts) {
		return reporting(func(r *admin.NodeReport) { r.Status.Listeners = listeners })
	}
	secure, local := info.Listener{Protocol: "amqp/ssl", Interface: "[::]"}, info.Listener{Protocol: "http", Interface: "127.0.0.1"}
	for _, tc := range []struct {
		change func(*Facts)
		want   string
	}{
		{func(*Facts) {}, ""},
		{func(f *Facts) { f.Checklist.DefaultGuest = true }, "guest_user"},
		{func(f *Facts) { f.LastBackup = time.Time{} }, "no_backup"},
		{func(f *Facts) { f.Cluster.Nodes = f.Cluster.Nodes[:2] }, "few_nodes"},
		{reporting(func(r *admin.NodeReport) { r.Status.DiskFreeLimit = 50e6 }), "low_disk_limit"},
		{listening(secure, local), ""},
		{listening(local), "no_tls"},
		{listening(secure, info.Listener{Protocol: "amqp", Interface: "[::]"}), "no_tls"},
		{withPolicy(t, `{"ha-mode":"all"}`), ""},
	} {
		f := healthy()
		f.Checklist = &ChecklistFacts{DefaultDiskLimit: 50e6}
		for node, r := range f.Reports {
			r.Status.DiskFreeLimit = 2e9
			f.Reports[node] = r
		}
		tc.change(&f)
		var warnings []string
		for _, found := range Examine(f).Findings {
			if found.Severity != admin.SeverityNote {
				warnings = append(warnings, found.Kind)
			}
		}
		if f.Checklist = nil; strings.Join(warnings, " ") != tc.want || !Examine(f).Healthy {
			t.Errorf("the warnings are %q, want %q; without the checklist the findings are %+v", warnings, tc.want, Examine(f).Findings)
		}
	}
}

func TestCrashingConsumersAreNotBlamedForRejections(t *testing.T) {
	for _, unanswered := range []bool{false, true} {
		f := healthy()
		f.Figures[1] = info.Figures{Known: true, Rejections: &info.Rejections{Unanswered: unanswered}}
		said := fmt.Sprintf("%+v", Examine(f).Findings)
		if !strings.Contains(said, "consumers_failing") || strings.Contains(said, "reject") == unanswered {
			t.Errorf("with Unanswered %t, the doctor says %s", unanswered, said)
		}
	}
}
