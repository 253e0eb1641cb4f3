package store

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

// harmed is a store that is killed, loses files or parts of them, and is opened again.
type harmed struct {
	*rig
	rng    *rand.Rand
	live   map[backingqueue.ID]map[uint64]int // of each queue: the positions that are held, and the messages' sizes
	older  map[string][]byte                  // what the files held at an earlier time
	harms  []string
	hit    map[string]bool // files
	newest string          // journal file, when it was killed
}

const harmQueues = 3

func newHarmed(t *testing.T, rng *rand.Rand) *harmed {
	r := &rig{t: t, fs: memfs.New(), log: &logBuffer{}, fatal: make(chan error, 9)}
	r.o = Options{Dir: "data", FS: r.fs, JournalFileSize: 3000, JournalFiles: 2, Log: slog.New(slog.NewTextHandler(r.log, nil)), OnFatal: func(err error) { r.fatal <- err }}
	r.o.Format = rng.IntN(2) * record.Version2
	r.o.LargeMessage = rng.IntN(2) * 220
	r.start()
	return &harmed{
		rig: r, rng: rng, live: map[backingqueue.ID]map[uint64]int{}, older: map[string][]byte{}, hit: map[string]bool{},
	}
}

// work changes the queues at random.
func (h *harmed) work(steps int) {
	h.t.Helper()
	for range steps {
		id := backingqueue.ID(1 + h.rng.IntN(harmQueues))
		if h.live[id] == nil {
			h.live[id] = map[uint64]int{}
			h.open(id)
		}
		live, q := h.live[id], h.s.lookup(id).h
		switch k := h.rng.IntN(20); {
		case k < 12:
			for range 1 + h.rng.IntN(4) {
				e := testEntry(max(1, q.Stats().NextSeq), 20+h.rng.IntN(200))
				if _, err := q.Append(e); err != nil {
					h.t.Fatal(err)
				}
				live[e.Seq] = len(e.Message.Body)
			}
		case k < 18:
			first, _ := q.Next(0)
			if h.rng.IntN(4) == 0 {
				first += uint64(h.rng.IntN(20))
			}
			last := first + uint64(h.rng.IntN(6))
			if _, err := q.Remove([]backingqueue.Range{{First: first, Last: last}}); err != nil {
				h.t.Fatal(err)
			}
			maps.DeleteFunc(live, func(seq uint64, _ int) bool { return first <= seq && seq <= last })
		case k == 18:
			if _, err := q.SetMeta([]byte("meta")); err != nil {
				h.t.Fatal(err)
			}
		default:
			if h.rng.IntN(5) == 0 {
				if err := q.Delete(); err != nil {
					h.t.Fatal(err)
				}
				delete(h.live, id)
			}
		}
		if h.rng.IntN(3) == 0 {
			h.flush()
		}
		if h.rng.IntN(10) == 0 {
			if err := h.s.tend(); err != nil {
				h.t.Fatal(err)
			}
		}
	}
	h.flush()
}

// stored are the files that a start reads.
func (h *harmed) stored(dir string) (all []string) {
	for _, name := range h.files(dir) {
		switch p := dir + "/" + name; {
		case name == "LOCK" || name == reserveFile || name == startFile || name == "aside":
		case strings.Contains(name, ".") || name == "FORMAT":
			all = append(all, p)
		default:
			all = append(all, h.stored(p)...)
		}
	}
	return all
}

func (h *harmed) remember() {
	h.s.work.Lock() // the janitor does not change names meanwhile
	defer h.s.work.Unlock()
	for _, p := range h.stored("data") {
		b, err := vfs.ReadFile(h.fs, p)
		if err != nil {
			h.t.Fatal(err)
		}
		h.older[p] = b
	}
}

// kill goes on with what a process leaves that is killed now: what was written stays.
func (h *harmed) kill() {
	h.t.Helper()
	h.s.work.Lock() // the janitor does not change names meanwhile
	left := memfs.New()
	var save func(dir string)
	save = func(dir string) {
		err := left.MkdirAll(dir)
		for _, name := range h.files(dir) {
			if name == reserveFile || name == startFile { // a copy would take much memory
				continue
			}
			p := dir + "/" + name
			if b, readErr := vfs.ReadFile(h.fs, p); readErr == nil {
				err = errors.Join(err, vfs.WriteFile(left, p, b))
			} else {
				save(p)
			}
		}
		if err != nil {
			h.t.Fatal(err)
		}
	}
	save("data")
	h.s.work.Unlock()
	h.stop()
	h.fs, h.o.FS = left, left
	h.newest = slices.Max(slices.DeleteFunc(h.stored("data/journal"), pack.IsPackFile))
}

// harm does something to one file; other is the store of another node.
func (h *harmed) harm(other *harmed) {
	h.t.Helper()
	all := h.stored("data")
	p := all[h.rng.IntN(len(all))]
	b, err := vfs.ReadFile(h.fs, p)
	if err != nil {
		h.t.Fatal(err)
	}
	replace := func(content []byte) error { return errors.Join(h.fs.Remove(p), vfs.WriteFile(h.fs, p, content)) }
	what := ""
	switch kind := h.rng.IntN(5); {
	case len(b) == 0 || kind == 0:
		what, err = "removed", h.fs.Remove(p)
	case kind == 1:
		n := h.rng.IntN(len(b))
		what, err = fmt.Sprintf("cut from %d to %d", len(b), n), replace(b[:n])
	case kind == 2 && h.older[p] != nil && !bytes.Equal(h.older[p], b):
		what, err = fmt.Sprintf("replaced by an older version: %d of %d bytes", len(h.older[p]), len(b)), replace(h.older[p])
	case kind == 3:
		content, readErr := vfs.ReadFile(other.fs, p)
		if readErr != nil {
			content = []byte("something else")
		}
		what, err = "replaced by that of another node", replace(content)
	default:
		at := h.rng.IntN(len(b))
		what, err = fmt.Sprintf("damaged at %d of %d", at, len(b)), h.fs.FlipBit(p, int64(at), uint(h.rng.IntN(8)))
	}
	if err != nil {
		h.t.Fatal(err)
	}
	h.harms, h.hit[p] = append(h.harms, p+" was "+what), true
}

// hitWithBothDigests says whether all three files were harmed that tell of one part of the journal.
func (h *harmed) hitWithBothDigests() bool {
	for p := range h.hit {
		digest := strings.NewReplacer("journal/", "digests/", ".journal", ".digest").Replace(p)
		if strings.HasSuffix(p, ".journal") && h.hit[digest] && h.hit[digest+"2"] {
			return true
		}
	}
	return false
}

// verdict says what is wrong with a queue after the start: "" if it has what it held, but for what it says is lost.
func (h *harmed) verdict(id backingqueue.ID) string {
	h.s.work.Lock() // the janitor finds no further damage meanwhile
	defer h.s.work.Unlock()
	q, rec := h.open(id)
	live, lost := h.live[id], map[uint64]bool{}
	for _, g := range q.Lost() {
		for seq := g.First; seq <= g.Last; seq++ {
			lost[seq] = true
		}
	}
	switch {
	case !rec.Found && len(live) > 0:
		return "is not found"
	case (rec.Lost > 0 || rec.MayHaveLostMore) != rec.Damaged || int(rec.Lost) != len(lost):
		return fmt.Sprintf("names %d lost messages, but says %+v", len(lost), rec)
	case rec.MayHaveLostMore && h.hit[h.newest]: // of the last moments before the kill nothing else may tell
		return ""
	case rec.MayHaveLostMore && h.hitWithBothDigests():
		return ""
	case rec.MayHaveLostMore:
		return "does not know what is lost: " + rec.Detail
	}
	for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
		_, _, _ = q.Get(seq) // a start does not read the messages in packs
	}
	for _, seq := range positions(q.Lost()) {
		lost[seq] = true
	}
	for seq := range live {
		if q.Has(seq) == lost[seq] {
			return fmt.Sprintf("lost %d without a word", seq)
		}
	}
	for seq := range lost {
		if _, held := live[seq]; !held {
			return fmt.Sprintf("misses %d, which it did not hold", seq)
		}
	}
	for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
		e, _, err := q.Get(seq)
		if size, held := live[seq]; err != nil || !held || size != len(e.Message.Body) || e.Message.Body[0] != byte(seq) {
			return fmt.Sprintf("has a message at %d that is not its own: %v", seq, err)
		}
	}
	return ""
}

// number reads a variable of the environment.
func number(name string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// TestHarm: a store that was killed, and lost up to three of its files or parts of them, knows exactly which messages it lost, and has all
// others. HARMS= is how many stores are harmed, SEED= the first.
func TestHarm(t *testing.T) {
	first := number("SEED", 1)
	for seed := first; seed < first+number("HARMS", 60); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 3))
			h, other := newHarmed(t, rng), newHarmed(t, rand.New(rand.NewPCG(seed, 4)))
			steps := 20 + rng.IntN(150)
			other.work(steps)
			h.work(steps)
			h.remember()
			if rng.IntN(2) == 0 {
				h.s.UsePacks()
			}
			h.work(20 + rng.IntN(40))
			h.kill()
			for range seed % 4 {
				h.harm(other)
			}
			packsFrom := rng.IntN(3) // A store without packs meets the damage at each start.
			for start := range 3 {   // Each start must know the same.
				h.start()
				if start >= packsFrom {
					h.s.UsePacks()
					must.Succeed(h.t, h.s.runJanitor())
				}
				for id := range h.live {
					if wrong := h.verdict(id); wrong != "" {
						t.Errorf("queue %d %s; harms: %v", id, wrong, h.harms)
					}
				}
				h.stop()
			}
			other.stop()
		})
	}
}
