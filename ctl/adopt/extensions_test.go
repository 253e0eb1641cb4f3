package adopt

import (
	"slices"
	"testing"

	"warren/dataplane/base/info"
)

func TestArgumentsThatRabbitMQRefuses(t *testing.T) {
	for _, c := range []struct {
		kind, name, value string
		refusedBy         []release
	}{
		{"", "x-queue-leader-locator", "balanced", []release{"3.13.7"}},
		{quorum, "x-queue-leader-locator", "balanced", nil},
		{quorum, "x-queue-leader-locator", "min-masters", []release{"3.13.7"}},
		{quorum, "x-queue-master-locator", "random", []release{"3.13.7", "4.2.5"}},
		{"stream", "x-queue-master-locator", "random", []release{"3.13.7", "4.2.5"}},
		{"classic", "x-queue-master-locator", "random", nil},
		{"classic", "x-queue-master-locator", "balanced", []release{"3.13.7"}},
		{"", "x-delayed-retry-type", "all", nil},
	} {
		q := queue{Type: c.kind, Arguments: info.Arguments{{Name: c.name, Value: info.Value{Kind: info.KindLongStr, Text: c.value}}}}
		for _, r := range []release{"3.13.7", "4.2.5"} {
			if got := r.refused(q); len(got) > 0 != slices.Contains(c.refusedBy, r) {
				t.Errorf("%s refuses %q of %+v", r, got, c)
			}
		}
	}
}

func TestWayBackNamesQueuesThatOnlyRetriesKeep(t *testing.T) {
	expires := info.Arguments{{Name: "x-expires", Value: info.Value{Int: 4000}}}
	e := inventory{back: true}
	e.queues = []queue{{Name: "kept", Arguments: expires, delayed: true}, {Name: "used", Arguments: expires}, {Name: "lasting", delayed: true}}
	var got []string
	e.extensionFindings(func(risk, _ string, about []string) {
		if risk == "limits" {
			got = append(got, about...)
		}
	})
	if !slices.Equal(got, []string{"kept"}) {
		t.Errorf("the risk names %q", got)
	}
}
