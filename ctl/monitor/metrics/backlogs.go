package metrics

import (
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
)

const backlogFamily = "queue_metrics"

// judged is a queue, and why it has its messages.
type judged struct {
	*info.Queue
	backlog admin.Backlog
}

var (
	ofBacklogs = []metric[judged]{
		{backlogFamily, "queue_consumers_stuck", "Consumers that hold messages for far longer than is usual, up to 8 for a queue",
			func(q *judged) float64 { return float64(q.backlog.Stuck) }},
		{backlogFamily, "queues_paused", "Queues that an operator has paused", func(q *judged) float64 { return is(q.Paused) }},
	}
	ofWaiting = metric[judged]{
		backlogFamily, "queue_backlog_age_seconds", "Age of a backlog that is neither intended nor shrinking; without labels, the greatest",
		func(q *judged) float64 { return is(q.backlog.Trouble) * float64(q.backlog.Waiting) },
	}
)

func (c *collector) backlogs(queues []info.Queue, of func(*info.Queue) labels) {
	if !c.wants(backlogFamily) {
		return
	}
	all, greatest := make([]judged, len(queues)), 0.0
	for i := range queues {
		q := &queues[i]
		all[i].Queue = q
		facts := why.Queue{Name: q.Name, Stream: q.Type == "stream", Paused: q.Paused, Figures: q.Figures}
		if b := why.Backlog(facts, func(info.PID) why.Client { return why.Client{} }); b != nil {
			all[i].backlog = *b
		}
		greatest = max(greatest, ofWaiting.of(&all[i]))
	}
	metrics := ofBacklogs
	if c.perObject {
		metrics = append(slices.Clip(metrics), ofWaiting)
	} else {
		c.sendAs("warren_"+ofWaiting.name, ofWaiting.help, greatest, nil)
	}
	objects(c, "warren_", metrics, all, func(q *judged) labels { return of(q.Queue) })
}

// tenants reports what virtual hosts use. Only quotas have labels at every path, since an alert must name its tenant.
func (c *collector) tenants(vhosts []info.VHost, queues []info.Queue) {
	if !c.wants(backlogFamily) {
		return
	}
	held := map[string]uint64{}
	for i := range queues {
		held[queues[i].VHost] += queues[i].MessageBytes
	}
	for _, v := range vhosts {
		if !c.wantsVHost(v.Name) {
			continue
		}
		name := label("vhost", v.Name)
		if c.perObject {
			c.sendAs("warren_vhost_message_bytes", "Bodies in a virtual host's queues whose masters are on this node", float64(held[v.Name]), name)
		}
		if q := v.Quota; q != nil {
			c.sendAs("warren_vhost_quota_bytes", "The max-bytes of a virtual host", float64(q.Limit), name)
			c.sendAs("warren_vhost_quota_used_bytes", "What counts towards max-bytes in the whole cluster", float64(q.Used), name)
			c.sendAs("warren_vhost_quota_blocked", "1 while max-bytes blocks the virtual host's publishers", is(q.Blocked), name)
		}
	}
}
