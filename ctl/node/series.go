package node

import (
	"context"
	"time"

	"warren/ctl/admin"
	"warren/ctl/series"
	"warren/dataplane/info"
)

const (
	seriesBytes = 32 << 20
	seriesLimit = 100_000 // samples in an answer
)

// seriesColumns are the figures of each kind of object. Where messages are counted, the deeds follow, in their order.
func seriesColumns(kind string) []string {
	var columns []string
	switch kind {
	case admin.SeriesNode:
		columns = []string{"mem_used", "fd_used", "sockets_used", "proc_used", "disk_free"}
	case admin.SeriesConnection:
		return []string{"recv_oct", "send_oct"}
	case admin.SeriesQueue, admin.SeriesVHost:
		columns = []string{"messages_ready", "messages_unacknowledged"}
	}
	for d := range info.Deeds {
		columns = append(columns, d.String())
	}
	return columns
}

func (a *adapter) series(_ context.Context, queries []admin.SeriesQuery) ([]admin.FigureSeries, error) {
	total := 0
	for _, q := range queries {
		if q.Step < time.Second || q.Age < 0 {
			return nil, admin.Errorf(admin.CodeBadRequest, "samples must be at least a second apart, and their age must not be negative")
		}
		total += int(q.Age / q.Step)
	}
	if total > seriesLimit {
		return nil, admin.Errorf(admin.CodeBadRequest, "%d samples requested; the limit is %d", total, seriesLimit)
	}
	out := make([]admin.FigureSeries, len(queries))
	for i, q := range queries {
		keys := make([]series.Key, len(q.Names))
		for i, name := range q.Names {
			keys[i] = series.Key{Kind: q.Kind, VHost: q.VHost, Name: name}
		}
		out[i].Columns = seriesColumns(q.Kind)
		if a.web != nil {
			out[i].Samples = a.web.series.Read(time.Now().UnixMilli(), keys, q.Age, q.Step)
		}
	}
	return out, nil
}

// recordSeries notes the figures of everything on this node every few seconds, at multiples of the finest step.
func (a *adapter) recordSeries() {
	step := series.Tiers()[0].Step
	for sampler := new(queueSampler); ; {
		now := time.Now()
		select {
		case <-time.After(now.Truncate(step).Add(step).Sub(now)):
			a.recordNow(time.Now().UnixMilli(), sampler)
		case <-a.web.ctx.Done():
			return
		}
	}
}

func (a *adapter) recordNow(now int64, sampler *queueSampler) {
	add := func(kind, vhost, name string, m info.Messages, figures ...int64) {
		for _, n := range m.Counts {
			figures = append(figures, int64(n))
		}
		a.web.series.Add(now, series.Key{Kind: kind, VHost: vhost, Name: name}, figures)
	}
	lengths, all := a.recordQueues(now, sampler, add)
	for _, t := range a.n.Traffic.Sums() {
		if t.OfExchange {
			add(admin.SeriesExchange, t.VHost, t.Exchange, t.Messages)
			continue
		}
		l := lengths[t.VHost]
		add(admin.SeriesVHost, "", t.VHost, t.Messages, l[0], l[1])
		delete(lengths, t.VHost)
	}
	for vhost, l := range lengths { // without clients since the node started
		add(admin.SeriesVHost, "", vhost, info.Messages{}, l[0], l[1])
	}
	if s := a.n.Clients.Server(); s != nil {
		for _, c := range s.Clients() {
			add(admin.SeriesConnection, "", c.Connection.Name(), info.Messages{}, int64(c.Connection.Received), int64(c.Connection.Sent))
			for _, ch := range c.Channels {
				ch.Connection = c.Connection
				add(admin.SeriesChannel, "", ch.Name(), ch.MessageStats)
			}
		}
	}
	if s, err := a.status(a.web.ctx, admin.None{}); err == nil { // an error: the machine does not say, and there is no sample
		add(admin.SeriesNode, "", a.cfg.Node, a.n.Traffic.Messages(a.n.Traffic.Node),
			int64(s.MemoryTotal), int64(s.FilesUsed), int64(s.SocketsUsed), int64(s.Goroutines), int64(s.DiskFree))
	}
	if all {
		a.web.series.Sweep()
	}
}
