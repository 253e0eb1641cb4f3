package mirror

import (
	"fmt"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/queue"
	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// The store's format has only one table of small keyed records, the table of origins. A copy also keeps consumer statistics, arrival times,
// lost ("wanted") positions and delivery counts there, in fields that are named for origins. Only this file knows the mapping:
//
//	Ref                Number        ID.Connection  ID.Channel  ID.Node
//	consumerStatsRef   1 if served   Typical        Longest
//	arrivalRef+index   the position  From           To
//	wantedRef          wantedVersion the lists      1 if more
//	wantedRef+1+index  wantedVersion                            runs of positions
//	countRef+position  the count
//	pageRef+page       pageVersion                              slot, count, due time, slot, …
//
// Each due time is stored as its distance from the one before. The Refs of real origins count from 1, and never get this far.
const (
	consumerStatsRef = arrivalRef - 1
	arrivalRef       = 1 << 60
	arrivalRefEnd    = arrivalRef + 1<<32
	wantedRef        = 1 << 61
	wantedRefEnd     = wantedRef + 1<<32
	countRef         = 1 << 63
	pageRef          = countRef + 1<<62

	pageVersion   = 1
	wantedVersion = 1
)

// records is the content of a table of origins, by kind. Each list is in the order of its keys. The lost positions (wanted) are stored as a
// head, which has the number of lists and says whether further, unknown messages are lost, and the lists themselves.
type records struct {
	origins       []backingqueue.Origin
	consumerStats queue.ConsumerStats
	marks         []markRecord
	wanted        wantedRecords
	counts        []countRecord // single counts, and then pages
}

// markRecord is an arrival mark with its index in the ages.Table.
type markRecord struct {
	index int
	mark  ages.Mark
}

// countRecord holds either a single delivery count or a page of them, as its key says. A page covers pageSize consecutive positions, and a
// slot is a position within its page.
type countRecord struct {
	key   countKey
	count int    // the value of a single count
	page  string // the encoded tallies of a page
}

// countKey names a countRecord.
type countKey uint64

func singleKey(seq uint64) countKey  { return countKey(countRef + seq) }
func pageKey(number uint64) countKey { return countKey(pageRef + number) }
func (k countKey) isPage() bool      { return k >= pageRef }

// singleRecord makes the record of one count. That format has no room for the time of a retry.
func singleRecord(c returnCount) countRecord {
	return countRecord{key: singleKey(c.seq), count: c.count}
}

// pageRecord encodes a page of counts. Each retry time is stored as its distance from the one before.
func pageRecord(number uint64, page []tally) countRecord {
	b := make([]byte, 0, 8*pageSize)
	var previousDue clock.Even
	for _, c := range page {
		b = fastmsgpack.AppendUint(b, uint64(c.slot))
		b = fastmsgpack.AppendUint(b, uint64(c.count))
		b = fastmsgpack.AppendInt(b, c.due.Sub(previousDue))
		previousDue = c.due
	}
	return countRecord{key: pageKey(number), page: string(b)}
}

// decode calls visit with each count in the record.
func (rec countRecord) decode(visit func(returnCount)) error {
	if !rec.key.isPage() {
		visit(returnCount{seq: uint64(rec.key - countRef), count: rec.count})
		return nil
	}
	first := uint64(rec.key-pageRef) * pageSize
	var due clock.Even
	for r := fastmsgpack.NewReader([]byte(rec.page)); r.Len() > 0; {
		slot := r.Uint()
		count := r.Uint()
		due = due.Add(r.Int())
		if err := r.Err(); err != nil {
			return err
		}
		visit(returnCount{seq: first + slot, count: int(count), due: due})
	}
	return nil
}

// recordStore reads and writes the records in a store. A write becomes durable with the store's next sync.
type recordStore struct {
	q      backingqueue.Queue
	limits *Limits
}

func (r *Replica) records() recordStore { return recordStore{r.q, r.limits} }

// read sorts the lines of the store's table of origins by kind, and decodes them.
func (s recordStore) read() (records, error) {
	var all records
	for _, line := range s.q.Origins() {
		switch ref, id := line.Ref, line.ID; {
		case ref == consumerStatsRef:
			all.consumerStats = queue.ConsumerStats{HadRegularConsumers: line.Number != 0, Typical: int64(id.Connection), Longest: int64(id.Channel)}
		case ref >= arrivalRef && ref < arrivalRefEnd:
			mark := ages.Mark{Seq: line.Number, Arrival: ages.Arrival{From: clock.Even(id.Connection), To: clock.Even(id.Channel)}}
			all.marks = append(all.marks, markRecord{index: int(ref - arrivalRef), mark: mark})
		case ref >= wantedRef && ref < wantedRefEnd:
			if err := all.wanted.read(line); err != nil {
				return records{}, err
			}
		case ref >= pageRef:
			if line.Number != pageVersion {
				return records{}, fmt.Errorf("read delivery counts: %w: page of version %d", ErrDefect, line.Number)
			}
			all.counts = append(all.counts, countRecord{key: countKey(ref), page: id.Node})
		case ref >= countRef:
			all.counts = append(all.counts, countRecord{key: countKey(ref), count: int(line.Number)})
		default:
			all.origins = append(all.origins, line)
		}
	}
	return all, nil
}

func (s recordStore) putConsumerStats(stats queue.ConsumerStats) error {
	times := backingqueue.OriginID{Connection: uint64(stats.Typical), Channel: uint64(stats.Longest)}
	return s.put(consumerStatsRef, servedFlag(stats), times)
}

func (s recordStore) putMark(index int, mark ages.Mark) error {
	times := backingqueue.OriginID{Connection: uint64(mark.From), Channel: uint64(mark.To)}
	return s.put(arrivalRef+uint64(index), mark.Seq, times)
}

func (s recordStore) deleteMark(index int) error { return s.delete(arrivalRef + uint64(index)) }

// read decodes one stored record of the lost positions: the head, which says how many lists there are, or a list. A crash may have left
// gaps between the lists, but then it has left no head, and the lists are ignored.
func (w *wantedRecords) read(line backingqueue.Origin) error {
	switch {
	case line.Number != wantedVersion:
		return fmt.Errorf("read lost positions: %w: record of version %d", ErrDefect, line.Number)
	case line.Ref == wantedRef:
		w.head = &wantedHead{lists: int(line.ID.Connection), more: line.ID.Channel != 0}
	default:
		gap := make([]string, int(line.Ref-wantedRef-1)-len(w.lists))
		w.lists = append(append(w.lists, gap...), line.ID.Node)
	}
	return nil
}

func (s recordStore) putWantedHead(head wantedHead) error {
	id := backingqueue.OriginID{Connection: uint64(head.lists)}
	if head.more {
		id.Channel = 1
	}
	return s.put(wantedRef, wantedVersion, id)
}

func (s recordStore) deleteWantedHead() error { return s.delete(wantedRef) }

func (s recordStore) putWantedList(index int, runs string) error {
	return s.put(wantedRef+1+uint64(index), wantedVersion, backingqueue.OriginID{Node: runs})
}

func (s recordStore) deleteWantedList(index int) error {
	return s.delete(wantedRef + 1 + uint64(index))
}

func (s recordStore) putCounts(rec countRecord) error {
	if rec.key.isPage() {
		return s.put(uint64(rec.key), pageVersion, backingqueue.OriginID{Node: rec.page})
	}
	return s.put(uint64(rec.key), uint64(rec.count), backingqueue.OriginID{})
}

func (s recordStore) deleteCounts(key countKey) error { return s.delete(uint64(key)) }

func (s recordStore) put(ref, number uint64, id backingqueue.OriginID) error {
	_, err := s.q.SetOrigin(backingqueue.Origin{Ref: ref, ID: id, Number: number})
	return err
}

func (s recordStore) delete(ref uint64) error {
	_, err := s.q.CloseOrigin(ref)
	return err
}
