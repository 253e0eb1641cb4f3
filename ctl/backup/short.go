package backup

import (
	"context"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/mirror/snapshot"
)

// A standby's follower, which backs up a distant cluster every few seconds, finds a few new messages in each of many queues. A round trip
// for each queue would make it slow, so this file reads the short parts of many queues in one request.

// distantReaders is how many blocks a follower reads at a time.
const distantReaders = 4

// atOnce is how many requests may be under way at a time: ofFollower for a follower, and otherwise parallelReads.
func (c *backupJob) atOnce(ofFollower int) int {
	if c.forStandby {
		return ofFollower
	}
	return parallelReads
}

// copyShortParts reads the short parts of a follower's round in batches, and returns what is left. A part is a set of positions in one
// queue (part.of), and is short if its estimated size is at most half of a batch.
func (c *backupJob) copyShortParts(ctx context.Context, parts []part, throttled bool) ([]part, error) {
	if !c.forStandby {
		return parts, nil
	}
	batches, rest := batchParts(parts, c.cluster.batchSize.limit())
	var mu sync.Mutex
	var failed sync.Map // the nodes whose batch request has failed
	err := forEachParallel(ctx, distantReaders, batches, func(ctx context.Context, batch []part) (err error) {
		node := batch[0].of.reader.Node
		var blocks []snapshot.Block
		if _, has := failed.Load(node); !has {
			if blocks, err = c.readMany(ctx, node, batch); err != nil {
				failed.Store(node, true) // the parts are then read singly, which shows the queues affected
			}
		}
		for i, block := range blocks[:min(len(blocks), len(batch))] {
			batch[i].of.noteDamage(block.Damaged)
			// store returns the positions that remain to be read.
			if batch[i].positions, err = c.store(ctx, batch[i], block, throttled); err != nil {
				return err
			}
		}
		mu.Lock()
		defer mu.Unlock()
		rest = append(rest, slices.DeleteFunc(batch, func(p part) bool { return len(p.positions) == 0 })...)
		return nil
	})
	return rest, err
}

// batchParts groups the short parts by node, with up to most bytes in a batch, and returns the other parts as long.
func batchParts(parts []part, most uint64) (batches [][]part, long []part) {
	open, bytes := map[string]int{}, map[string]uint64{} // by node: the index and the size of the batch that is being filled
	for _, p := range parts {
		node, size := p.of.reader.Node, p.positions.Count()*p.of.meanSize()
		if size > most/2 || p.of.failed() {
			long = append(long, p)
			continue
		}
		if i, has := open[node]; !has || bytes[node]+size > most || len(batches[i]) == snapshot.MaxTargets {
			open[node], bytes[node] = len(batches), 0
			batches = append(batches, nil)
		}
		batches[open[node]] = append(batches[open[node]], p)
		bytes[node] += size
	}
	return batches, long
}

// readMany reads the first block of each part in one request to a node.
func (c *backupJob) readMany(ctx context.Context, node string, batch []part) (blocks []snapshot.Block, err error) {
	r := snapshot.ReadRequests{Address: snapshot.Address{Node: node, Session: c.session}}
	for _, p := range batch {
		r.Reads = append(r.Reads, snapshot.ReadRequest{Target: p.of.target(), Positions: p.positions, MaxBytes: c.cluster.batchSize.piece(0)})
	}
	began, size := time.Now(), 0
	err = c.cluster.at(ctx, node, func(ctx context.Context, n admin.Node) (err error) {
		blocks, err = admin.BackupReadMany.All(ctx, n, r)
		return err
	})
	for _, b := range blocks {
		size += b.Size
	}
	c.cluster.batchSize.adapt(time.Since(began), size, err)
	return blocks, err
}
