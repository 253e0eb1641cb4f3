package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// reportUnroutableFor is for how long after its last message an exchange that has never routed any message is still reported.
const reportUnroutableFor = 10 * time.Minute

// checkUnroutable finds the exchanges that are receiving unroutable messages now, or that have received only unroutable messages.
func (e *examination) checkUnroutable() {
	sums := map[admin.ObjectName]*info.Messages{}
	for _, t := range e.Traffic {
		if !t.OfExchange || !e.coversVHost(t.VHost) {
			continue
		}
		name := admin.ObjectName{VHost: t.VHost, Name: t.Exchange}
		if sums[name] == nil {
			sums[name] = &info.Messages{}
		}
		sums[name].Add(t.Messages)
		sums[name].Since = max(sums[name].Since, t.Messages.Since)
	}
	var exchanges subjects
	byName := func(a, b admin.ObjectName) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name))
	}
	for _, name := range slices.SortedFunc(maps.Keys(sums), byName) {
		m := sums[name]
		rate, all := m.Rate(info.Dropped, info.Returned), m.Count(info.Dropped, info.Returned)
		routesNothing := all > 0 && m.Count(info.Routed) == 0 && e.Now.Sub(m.Since.Time()) < reportUnroutableFor
		if rate == 0 && !routesNothing {
			continue
		}
		detail := fmt.Sprintf("%d of %d messages so far", all, m.Count(info.PublishedIn))
		if rate > 0 {
			detail += fmt.Sprintf(", and %.1f a second at present", rate)
		}
		if returned := m.Count(info.Returned); returned > 0 {
			detail += fmt.Sprintf("; their publishers got %d back", returned)
		}
		exchanges.add(name.VHost, cmp.Or(name.Name, "amq.default"), detail)
	}
	e.addAbout(exchanges, "exchange gets messages that reach no queue", "exchanges get messages that reach no queue", admin.Finding{
		Kind: "messages_unroutable", Severity: admin.SeverityNote, Mark: admin.MarkAttention,
		Cause:  "No binding matches them, so they are dropped, or returned if they are mandatory.",
		Remedy: "If they are needed, compare the publishers' routing keys with the bindings, or give the exchange an alternate exchange.",
	}, func(s admin.Subject) string { return e.ctl("list_bindings", "-p", s.VHost) })
}
