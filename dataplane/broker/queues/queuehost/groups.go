package queuehost

import (
	"context"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// This file answers an operator's question about the keys of one queue. The answer reads messages, so it is no part of the figures.

const callKeys = "queue.keys"

// A backlog is sampled at so many positions, and as many of its newest messages are added. Larger bodies than sampledBytes are left out.
const (
	sampledPositions = 48
	sampledBytes     = 256 << 10
)

// Keys asks the master of a queue about the keys of its messages.
func (r Remote) Keys(ctx context.Context, node string, queue uint64) (report info.KeyReport, err error) {
	err = r.ask(ctx, node, callKeys, queue, &report)
	return report, err
}

// keys describes the longest groups of a queue. In a queue without groups, it looks for a header by which to form some.
func (s Server) keys(ctx context.Context, id uint64) (report info.KeyReport, err error) {
	r, err := s.read(ctx, id)
	if err != nil {
		return report, err
	}
	defer r.end()
	grouped := false
	report, err = ask(ctx, r.c, func() (info.KeyReport, error) {
		if !r.c.process.IsActingMaster() {
			return info.KeyReport{}, queue.ErrIdle
		}
		grouped = r.c.process.GroupFigures() != nil
		return r.c.process.KeyReport(), nil
	})
	if err == nil && !grouped {
		report.Dominant = declare.DominantHeader(sampleProperties(r.Cursor, r.store.Stats()))
	}
	return report, err
}

// sampleProperties returns the encoded properties of messages from all parts of a backlog, and of its newest messages.
func sampleProperties(cursor backingqueue.Cursor, stats backingqueue.Stats) (sample [][]byte) {
	newest := stats.LastSeq - min(stats.LastSeq-stats.FirstSeq, sampledPositions)
	stride := max(1, (newest-stats.FirstSeq)/sampledPositions)
	for seq, ok := cursor.Next(stats.FirstSeq); ok && seq <= stats.LastSeq; {
		e, beyond, held, err := cursor.GetWithin(seq, sampledBytes)
		if held && beyond == 0 && err == nil { // the store reports damage by itself
			sample = append(sample, append([]byte(nil), e.Message.Properties...))
		}
		seq, ok = cursor.Next(max(seq+1, min(seq+stride, newest)))
	}
	return sample
}
