package management

import (
	"context"
	"sync/atomic"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/storage/backingqueue"
)

// With ?warren_report=true, a purge, a drain, a revival or a rebalancing responds with how many messages it has removed or how many queue
// masters it has moved.

// reportWait is how long a request waits for the end of an operation on which it reports.
const reportWait = 10 * time.Second

// wantsReport reports whether the client asks what its request has done, where RabbitMQ's API answers with a bare 204.
func (r *request) wantsReport() bool { return r.queryIsTrue("warren_report") }

// purged is the report of a purge. Kept is nil if none of the messages can be replayed.
type purged struct {
	Messages uint32        `json:"messages"`
	Kept     *keptMessages `json:"kept,omitempty"`
}

// keptMessages has the times that select the messages of one purge for a replay. Partly is set if the disks have no room for all.
type keptMessages struct {
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	Partly bool      `json:"partly,omitempty"`
}

// purgeMargin is added to the duration of a purge, whose start is only estimated if a node does not answer.
const purgeMargin = 500 * time.Millisecond

// keptOfPurge says what is kept of the purge of the path's queue that has just ended. The purge has succeeded, so a failure here only costs
// this part of the report.
func (r *request) keptOfPurge(began time.Time, messages uint32) *keptMessages {
	took := time.Since(began)
	kept, _ := admin.DescribeKept.Ask(r.Context(), r.node(), admin.RecentRemoval{
		VHost: r.path["vhost"], Queue: r.path["name"], Cause: backingqueue.Purged, Age: took, Messages: uint64(messages),
	})
	if kept.Since == 0 {
		return nil
	}
	since := kept.Since.Time().UTC()
	return &keptMessages{Since: since, Until: since.Add(took + purgeMargin).Truncate(time.Millisecond), Partly: kept.Partly}
}

// mastersMoved is the report of an operation that moves masters. Unless it is Finished, the operation continues after the response.
type mastersMoved struct {
	Moved    int  `json:"moved"`
	Finished bool `json:"finished"`
}

// beginAndReportMoves starts f, an operation that moves queue masters, in the background, and waits up to reportWait for its end. It
// reports how many queues have changed their master meanwhile.
func (r *request) beginAndReportMoves(what string, f func(context.Context) error) (any, error) {
	before, err := r.masters()
	if err != nil {
		return nil, err
	}
	var finished atomic.Bool
	err = r.beginAndWait(what, reportWait, func(ctx context.Context) error {
		defer finished.Store(true)
		return f(ctx)
	})
	if err != nil {
		return nil, err
	}
	report := mastersMoved{Finished: finished.Load()}
	after, err := r.masters()
	for queue, node := range after {
		if was, existed := before[queue]; existed && was != node {
			report.Moved++
		}
	}
	return report, err
}

// masters returns the node of each queue's master, in all virtual hosts.
func (r *request) masters() (map[admin.QueueName]string, error) {
	nodes := map[admin.QueueName]string{}
	err := admin.ListCopies.Each(r.Context(), r.node(), admin.ObjectName{}, func(q admin.QueueCopies) error {
		nodes[admin.QueueName{VHost: q.VHost, Name: q.Name}] = q.Master
		return nil
	})
	return nodes, err
}
