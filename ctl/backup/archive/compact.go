package archive

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
)

// A standby's follower writes a data file every few seconds, and one live message (one that the backup still needs) keeps a whole file from
// being deleted. So the follower compacts the directory: it copies the live messages of some files into new ones (standby.md, The
// directory).

const (
	// toleratedDeadBytes is the number of dead bytes that is always tolerated, because a compaction would not be worth it.
	toleratedDeadBytes = 256 << 10
	// maxCompactionBytes limits the bytes that a compaction copies in one round, because it delays the backup.
	maxCompactionBytes = 2 * fileBytes
	// mergeFiles is the fewest files with short blocks that are merged, and mergeBytes the most that they may hold together.
	mergeFiles = 16
	mergeBytes = fileBytes / 2
)

// Compactor compacts a standby's directory. It caches from round to round how much of each block is live. The zero value is ready for use.
type Compactor struct {
	files map[string]map[int64]liveCount // by file name and by the block's offset
}

// liveCount counts the messages of a block that the backup still needs, and their bytes.
type liveCount struct {
	messages uint64
	bytes    int64
}

// usage is the size of a data file, and the bytes and blocks of it that a backup needs.
type usage struct {
	name               string
	size, live, blocks int64
}

// Compact copies the needed messages out of the data files that waste the most space, and changes b to refer to the copies.
// b is not committed yet, and w is its closed Writer. After an error b is unchanged.
func (c *Compactor) Compact(ctx context.Context, w *Writer, b *Backup) (err error) {
	files, err := c.measure(w.dir, b)
	if err != nil {
		return err
	}
	leave := map[string]bool{} // the files whose live messages are copied out
	for _, f := range slices.Concat(wastefulFiles(files), fragmentedFiles(files)) {
		leave[f.name] = true
	}
	queues := slices.Clone(b.Queues)
	for i := 0; i < len(queues) && len(leave) > 0 && err == nil; i++ {
		queues[i].Blocks, err = w.rewrite(ctx, &queues[i], leave)
	}
	if _, closing := w.Close(); cmp.Or(err, closing) != nil {
		return cmp.Or(err, closing)
	}
	b.Queues = queues
	return nil
}

// measure returns, for each data file of a backup, its size and how much of it the backup needs, oldest file first.
func (c *Compactor) measure(d *Dir, b *Backup) (files []usage, _ error) {
	sizes, err := d.DataFiles()
	if err != nil {
		return nil, err
	}
	used := map[string]usage{}
	for i := range b.Queues {
		for _, block := range b.Queues[i].Blocks {
			live, err := c.liveBytes(d, block)
			if err != nil {
				return nil, err
			}
			u := used[block.File]
			used[block.File] = usage{block.File, sizes[block.File], u.live + live, u.blocks + 1}
		}
	}
	maps.DeleteFunc(c.files, func(name string, _ map[int64]liveCount) bool { return used[name].blocks == 0 })
	return slices.SortedFunc(maps.Values(used), func(a, b usage) int { return cmp.Compare(a.name, b.name) }), nil
}

// liveBytes is the size of those messages in a block that the backup still needs, plus the block's entry in the index. It
// reads the block only if their number has changed since the last call.
func (c *Compactor) liveBytes(d *Dir, b Block) (int64, error) {
	if c.files == nil {
		c.files = map[string]map[int64]liveCount{}
	}
	if c.files[b.File] == nil {
		index, err := d.ReadIndex(b.File)
		if err != nil {
			return 0, err
		}
		c.files[b.File] = map[int64]liveCount{}
		for _, s := range index.Blocks {
			c.files[b.File][s.Offset] = liveCount{s.Positions.Count(), int64(s.Size)}
		}
	}
	if n := b.Positions.Count(); c.files[b.File][b.Offset].messages != n {
		data, err := d.appendLiveRecords(nil, b)
		if err != nil {
			return 0, err
		}
		c.files[b.File][b.Offset] = liveCount{n, int64(len(data))}
	}
	return c.files[b.File][b.Offset].bytes + indexBytes(b), nil
}

// indexBytes estimates the size of a block's entry in its file's index. It counts as live, because a compaction would not save it.
func indexBytes(b Block) int64 { return 200 + 8*int64(len(b.Positions)) }

// appendLiveRecords reads a block, and appends the records of the messages at its Positions.
func (d *Dir) appendLiveRecords(to []byte, b Block) ([]byte, error) {
	data, err := d.Read(b, nil)
	if err == nil {
		to = slices.Grow(to, b.Size)
		err = snapshot.Decode(data, b.Positions, func(at uint64, m message.Message) { to = snapshot.AppendRecord(to, at, &m) })
	}
	return to, err
}

// wastefulFiles chooses the files with the lowest share of live bytes, until the dead bytes of the others are at most half of all live bytes.
func wastefulFiles(files []usage) (chosen []usage) {
	var dead, live, work int64
	for _, f := range files {
		dead, live = dead+f.size-f.live, live+f.live
	}
	share := func(f usage) float64 { return float64(f.live) / float64(f.size) }
	for _, f := range slices.SortedFunc(slices.Values(files), func(a, b usage) int { return cmp.Compare(share(a), share(b)) }) {
		if dead <= live/2+toleratedDeadBytes || work >= maxCompactionBytes {
			break
		}
		chosen, dead, work = append(chosen, f), dead-(f.size-f.live), work+f.live
	}
	return chosen
}

// fragmentedFiles chooses the newest small files with short blocks for a merge. No chosen file has more than half of the merged bytes, so a
// message is rewritten only when its file at least doubles in size.
func fragmentedFiles(files []usage) (chosen []usage) {
	var run []usage
	var sum, largest int64
	for _, f := range slices.Backward(files) {
		// A file is skipped if its average block is not short, or if mergeFiles such files would exceed mergeBytes.
		if f.live/f.blocks >= snapshot.BlockBytes/8 || f.live > mergeBytes/mergeFiles {
			continue
		}
		sum, largest = sum+f.live, max(largest, f.live)
		if sum > mergeBytes {
			break
		}
		run = append(run, f)
		if len(run) >= mergeFiles && largest <= sum/2 {
			chosen = run
		}
	}
	return chosen
}

// rewrite copies the queue's blocks out of the files in leave, and returns its new list of blocks. It joins neighbouring
// blocks of one epoch.
func (w *Writer) rewrite(ctx context.Context, q *Queue, leave map[string]bool) (blocks []Block, err error) {
	for rest := q.Blocks; len(rest) > 0 && ctx.Err() == nil; {
		if !leave[rest[0].File] {
			blocks, rest = append(blocks, rest[0]), rest[1:]
			continue
		}
		joined := snapshot.Block{Epoch: rest[0].Epoch}
		var all snapshot.Survey // collects the redelivered flags, delivery counts and retry times
		for ; len(rest) > 0 && leave[rest[0].File] && rest[0].Epoch == joined.Epoch && len(joined.Data) < snapshot.BlockBytes/2; rest = rest[1:] {
			if joined.Data, err = w.dir.appendLiveRecords(joined.Data, rest[0]); err != nil {
				return nil, err
			}
			joined.Positions = snapshot.Union(joined.Positions, rest[0].Positions)
			all.Redelivered = snapshot.Union(all.Redelivered, rest[0].Redelivered)
			all.Counts, all.RetryTimes = append(all.Counts, rest[0].Counts...), append(all.RetryTimes, rest[0].Dues...)
		}
		b, err := w.Add(q.ID, q.Term, joined)
		if err != nil {
			return nil, err
		}
		b.NoteDeliveries(&all)
		blocks = append(blocks, b)
	}
	return blocks, ctx.Err()
}
