package simulation

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/bench/proc"
)

// figures sum up histories.
type figures struct {
	histories, faults, messages, changes int
	virtual, stall                       time.Duration
}

func (f *figures) add(o figures) {
	*f = figures{f.histories + o.histories, f.faults + o.faults, f.messages + o.messages, f.changes + o.changes, f.virtual + o.virtual, max(f.stall, o.stall)}
}

func number(name string, usual int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return usual
}

// trace is what the clients saw of the message that a complaint begins with.
func trace(events []Event, complaint string) string {
	name, _, _ := strings.Cut(complaint, " ")
	var b strings.Builder
	for _, e := range events {
		if e.Message.String() == name {
			fmt.Fprintf(&b, "  %s %s %s session %d redelivered %t\n", e.At, e.Kind, e.Queue, e.Session, e.Redelivered)
		}
	}
	return b.String()
}

// TestHistories plays random histories. SEED= is the first, SEEDS= how many, NODES= how large the cluster is (without it, five nodes for
// every third seed and three for the others), FAULTS= how many faults each has, MINUTES= over how much virtual time they are spread. LOG=
// names a file for the log of a history that never ends.
func TestHistories(t *testing.T) {
	var sum figures
	first, minutes, began := number("SEED", 1), number("MINUTES", 0), proc.Self()
	for seed := first; seed < first+number("SEEDS", 1); seed++ {
		p := plot{uint64(seed), number("NODES", []int{5, 3, 3}[seed%3]), number("FAULTS", 3), time.Duration(minutes) * time.Minute, ""}
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { sum.add(play(t, p)) }) }) {
			t.Logf("again: make simulate SEED=%d HISTORIES=1 NODES=%d FAULTS=%d MINUTES=%d", seed, p.nodes, p.faults, minutes)
		}
	}
	t.Logf("%d histories, %d faults, %d confirmed messages, %d changes, longest stall %.1f s, %.0f s of virtual time in %.1f s of processor time",
		sum.histories, sum.faults, sum.messages, sum.changes, sum.stall.Seconds(), sum.virtual.Seconds(), (proc.Self() - began).Seconds())
}
