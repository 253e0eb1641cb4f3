//go:build ci

package simulation

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/dataplane/message"
	snap "warren/dataplane/mirror/snapshot"
)

// TestThirtyNights plays the chart's job with outages, damage, deleted queues and a replaced cluster, and checks after
// each night what docs/operating/backup.md promises. SEED= is the first month, SEEDS= how many.
func TestThirtyNights(t *testing.T) {
	t.Parallel()
	first := number("SEED", 1)
	for seed := first; seed < first+number("SEEDS", 1); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { inBubble(t, func(t *testing.T) { playNights(t, uint64(seed)) }) })
	}
}

// span is the numbers from…to-1 that a queue holds. A queue that is declared anew is of another generation.
type span struct{ generation, from, to int }

// queueLife is a queue from its declaration to its end.
type queueLife struct {
	cluster    *Cluster
	name       string
	generation int
}

// month is the state of playNights.
type month struct {
	t   *testing.T
	rng *rand.Rand
	dir string
	// retries and keep are the chart's.
	retries, keep int

	c      *Cluster
	queues map[string]span
	away   int // for how many nights the node of the queue alone stays off

	held     map[string]map[string]span // what each backup has, by its ID
	complete map[*Cluster][]string      // IDs, oldest first
	lastWith map[queueLife]string       // the newest backup that has it
	needs    map[string][]string        // the data files of each backup
	harmed   map[string]bool            // data files
}

// chartNumber reads a setting of the Helm chart.
func chartNumber(t *testing.T, file, key string) int {
	text, err := os.ReadFile(filepath.Join("../../packaging/helm/warren", file))
	must(t, err)
	found := regexp.MustCompile(`(?m)^\s+` + key + `: (\d+)`).FindSubmatch(text)
	if found == nil {
		t.Fatalf("%s has no %s", file, key)
	}
	n, err := strconv.Atoi(string(found[1]))
	must(t, err)
	return n
}

func playNights(t *testing.T, seed uint64) {
	m := &month{
		t: t, rng: rand.New(rand.NewPCG(seed, 30)), dir: t.TempDir(), c: serving(t, seed, 3),
		retries: chartNumber(t, "templates/backup.yaml", "backoffLimit"), keep: chartNumber(t, "values.yaml", "keep"),
		queues: map[string]span{}, held: map[string]map[string]span{}, complete: map[*Cluster][]string{},
		lastWith: map[queueLife]string{}, needs: map[string][]string{}, harmed: map[string]bool{},
	}
	must(t, setPolicy(m.c.Nodes[0], mirrored))
	m.c.fill(m.c.Nodes[0], "orders", 0)
	m.c.fill(m.c.Nodes[2], "alone", 0)
	m.queues["orders"], m.queues["alone"] = span{}, span{}
	replacement := 10 + m.rng.IntN(12)
	for night := 1; night <= 30; night++ {
		m.c.Note(fmt.Sprint("night ", night))
		if night >= replacement && m.away == 0 && m.job() {
			m.replaceCluster()
			replacement = 99
		}
		m.work()
		if night > 2 {
			oneOf(m.rng, m.outage, m.harmData, m.harmManifest, m.declareAnew, func() {}, func() {})()
		}
		if succeeded := m.job(); succeeded != (m.away == 0) {
			t.Fatalf("night %d: the job's success is %t, with a node away for %d nights", night, succeeded, m.away)
		} else if succeeded {
			m.rehearse()
		}
		m.checkPromises()
		m.sleepByDay()
	}
}

// work publishes to the queues and consumes from them. Most messages stay, so that backups build on each other.
func (m *month) work() {
	ch := m.c.Nodes[0].channel()
	for _, name := range slices.Sorted(maps.Keys(m.queues)) {
		if name == "alone" && m.away > 0 {
			continue
		}
		s := m.queues[name]
		for range min(m.rng.IntN(3), s.to-s.from) {
			d, _, err := ch.Get(name, false)
			must(m.t, err)
			must(m.t, d.Ack(false))
			s.from++
		}
		more := 1 + m.rng.IntN(4)
		publish(m.t, ch, name, s.to, s.to+more) // the confirm comes after the acknowledgements are stored
		s.to += more
		m.queues[name] = s
	}
}

func (m *month) outage() {
	alone, _ := m.c.Nodes[0].metadataNow().Queue("/", "alone")
	for _, n := range m.c.Nodes[1:] {
		if m.away == 0 && n.Name() == alone.Master {
			n.Kill()
			m.away = 1 + m.rng.IntN(3)
			m.c.Nodes[0].sees("alone", "is down", func(q info.Queue) bool { return q.State == "down" })
		}
	}
}

func (m *month) harmData() {
	files, err := filepath.Glob(filepath.Join(m.dir, "data", "*"))
	must(m.t, err)
	file := oneOf(m.rng, files...)
	m.harmed[filepath.Base(file)] = true
	if m.rng.IntN(3) == 0 {
		must(m.t, os.Remove(file))
		return
	}
	overwrite(m.t, file, 30)
}

// harmManifest harms one of a manifest's two files.
func (m *month) harmManifest() {
	files, err := filepath.Glob(filepath.Join(m.dir, "backups", "*Z.json"))
	must(m.t, err)
	overwrite(m.t, oneOf(m.rng, files...), 200)
}

// declareAnew deletes a queue with its messages, as an operator does who has given up its node, or by mistake.
func (m *month) declareAnew() {
	if m.away > 0 {
		return
	}
	_, err := m.c.Nodes[0].channel().QueueDelete("alone", false, false, false)
	must(m.t, err)
	m.c.fill(m.c.Nodes[2], "alone", 0)
	m.queues["alone"] = span{generation: m.queues["alone"].generation + 1}
}

// job does what the CronJob does, and reports whether it has succeeded.
func (m *month) job() bool {
	for range 1 + m.retries {
		created, err := tool{node: m.c.Nodes[0], dir: m.dir}.tryCreate(context.Background(), backup.CreateOptions{})
		must(m.t, err)
		m.held[created.ID] = maps.Clone(m.queues)
		for _, missing := range created.Missing {
			delete(m.held[created.ID], missing.Name.Name)
		}
		for name, s := range m.held[created.ID] {
			m.lastWith[queueLife{m.c, name, s.generation}] = created.ID
		}
		m.needs[created.ID] = slices.Collect(maps.Keys(created.Verified))
		if created.Complete() {
			m.complete[m.c] = append(m.complete[m.c], created.ID)
			dir, err := archive.OpenForWriting(m.dir, false)
			must(m.t, err)
			defer dir.Close()
			_, err = dir.Prune(m.keep)
			must(m.t, err)
			return true
		}
	}
	return false
}

// rehearse restores the newest backup into a new node, which must then have the queues' messages.
func (m *month) rehearse() {
	dir, err := archive.Open(m.dir)
	must(m.t, err)
	defer dir.Close()
	c := serving(m.t, m.rng.Uint64(), 1)
	r, err := backup.Rehearse(context.Background(), dir, backup.RehearseOptions{
		Start: func(context.Context, *archive.Backup) (backup.Dial, error) { return tool{node: c.Nodes[0]}.dial, nil },
	})
	must(m.t, err)
	if len(r.Losses)+len(r.Failures) > 0 {
		m.t.Fatalf("the rehearsal of a backup that calls itself complete reports %q and %q", r.Losses, r.Failures)
	}
	for name, s := range m.queues {
		c.Nodes[0].holdsNumbers(name, s.from, s.to)
	}
	c.close()
}

// replaceCluster loses the cluster. Its successor's job runs before anybody restores.
func (m *month) replaceCluster() {
	lost, queues := m.complete[m.c], m.queues
	m.c.close()
	m.c, m.queues = serving(m.t, m.rng.Uint64(), 3), nil
	m.job()
	b := tool{node: m.c.Nodes[0], dir: m.dir}
	_, err := b.tryRestore(context.Background(), backup.RestoreOptions{})
	newest := lost[len(lost)-1]
	if err == nil || !regexp.MustCompile("--id "+newest).MatchString(err.Error()) {
		m.t.Fatalf("the restore does not offer backup %s: %v", newest, err)
	}
	b.restore(backup.RestoreOptions{Selection: backup.Selection{ID: newest}})
	m.queues = queues
}

// checkPromises reads the backups that must be there. Only those are excused that need a file which was harmed.
func (m *month) checkPromises() {
	dir, err := archive.Open(m.dir)
	must(m.t, err)
	defer dir.Close()
	promised := map[string]bool{}
	for _, ids := range m.complete {
		for _, id := range ids[max(0, len(ids)-m.keep):] {
			promised[id] = true
		}
	}
	for life, id := range m.lastWith {
		if s := m.held[id][life.name]; s.to > s.from {
			promised[id] = true
		}
	}
	for id := range promised {
		if m.isHarmed(id) {
			continue
		}
		b, _, err := dir.Load(id)
		must(m.t, err)
		for _, q := range b.Queues {
			m.checkQueue(dir, id, q)
		}
	}
	present, err := dir.IDs()
	must(m.t, err)
	own := slices.DeleteFunc(slices.Clone(m.complete[m.c]), func(id string) bool {
		return m.isHarmed(id) || !slices.Contains(present, id)
	})
	if len(own) > m.keep+len(m.lastWith) {
		m.t.Fatalf("%d whole backups of the cluster are kept", len(own))
	}
}

func (m *month) isHarmed(id string) bool {
	return slices.ContainsFunc(m.needs[id], func(file string) bool { return m.harmed[file] })
}

func (m *month) checkQueue(dir *archive.Dir, id string, q archive.Queue) {
	s := m.held[id][q.Name.Name]
	next := s.from
	for _, block := range q.Blocks {
		data, err := dir.Read(block, nil)
		must(m.t, err)
		must(m.t, snap.Decode(data, block.Positions, func(_ uint64, got message.Message) {
			if string(got.Body) != strconv.Itoa(next) {
				m.t.Fatalf("backup %s has message %s in %s, want %d", id, got.Body, q.Name, next)
			}
			next++
		}))
	}
	if next != s.to {
		m.t.Fatalf("backup %s has %s up to message %d, want %d", id, q.Name, next, s.to)
	}
}

// sleepByDay stops the nodes for a day, whose heartbeats would take long to simulate.
func (m *month) sleepByDay() {
	var running []*Node
	for _, n := range m.c.Nodes {
		if n.run != nil {
			n.Kill()
			running = append(running, n)
		}
	}
	time.Sleep(24 * time.Hour)
	m.away = max(0, m.away-1)
	if m.away == 0 {
		running = m.c.Nodes
	}
	for _, n := range running {
		n.Start()
	}
	for name := range m.queues {
		if name != "alone" || m.away == 0 {
			m.c.Nodes[0].peekAll("/", name)
		}
	}
}
