package alarms

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/config"
)

func TestPoolsAddUpToTheWatermark(t *testing.T) {
	percent := int64(100 * bodiesShare)
	for _, p := range plan {
		percent += p.percent
	}
	if percent != 100 {
		t.Errorf("the plan gives away %d %% of the watermark", percent)
	}
	a := newNode("a")
	for _, watermark := range []uint64{leastPlanned, 410 << 20, 1 << 40} {
		a.SetMemoryLimit(config.Limit{Absolute: watermark})
		sum, pools := a.budget, reflect.ValueOf(a.Pools)
		for i := range pools.NumField() {
			if pool, ok := pools.Field(i).Interface().(*memory.Pool); ok {
				sum += pool.Limit() // one that the plan lacks has none
			}
			if sum > int64(watermark) || sum < 0 {
				t.Fatalf("with %s, the pools have more than a watermark of %d", pools.Type().Field(i).Name, watermark)
			}
		}
	}
}

func TestConsumersKeepTheirPoolsWithoutAWatermark(t *testing.T) {
	if limit := NewPools(0).Large.Limit(); limit < 10<<20 {
		t.Errorf("large deliveries have %d bytes", limit)
	}
}

func TestManualShowsThePlan(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range append([]planned{{name: QueuesPool, percent: 100 * bodiesShare}}, plan...) {
		share := fmt.Sprint(p.percent, " %")
		if p.most > 0 {
			share += fmt.Sprintf(", at most %d MiB", p.most>>20)
		}
		row := fmt.Sprintf("| `%s` | %s | %d MiB |", p.name, share, (p.bytes(1<<30*4/10)+1<<19)>>20)
		if !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/limits.md lacks the row %s", row)
		}
	}
}

func TestAllLimitsFollowTheControlGroup(t *testing.T) {
	a, c := newNode("a"), &computer{}
	a.cfg.Machine, a.memory = c, config.Limit{Relative: 0.5}
	c.used.Store(800 << 20)
	for _, total := range []uint64{4000 << 20, 1000 << 20, 2000 << 20} {
		a.measureTotal = func() uint64 { return total }
		a.measure()
		got := []int64{int64(a.Plan().AdmissionLimit), a.Pools.Large.Limit(), a.budget, c.collectFrom.Load()}
		if percent := int64(total / 100); !reflect.DeepEqual(got, []int64{75 * percent, 5 * percent, 15 * percent, 40 * percent}) {
			t.Errorf("of %d bytes, admission, large deliveries, bodies and the collector have %v", total, got)
		}
		if err := a.CheckHeadroom(1); (err != nil) != (total == 1000<<20) {
			t.Errorf("with %d bytes, a newcomer gets %v", total, err)
		}
	}
}

func TestToleratedGarbageForcesNoCollection(t *testing.T) {
	a, c := newNode("a"), &computer{tolerated: 250}
	a.cfg.Machine, a.memory = c, config.Limit{Absolute: 1000}
	for _, tc := range []struct {
		used, free, left int64
		alarm            Set
	}{{900, 200, 200, 0}, {900, 400, 0, 0}, {1001, 200, 0, Memory}} {
		c.used.Store(tc.used)
		c.free.Store(tc.free)
		a.measure()
		if c.free.Load() != tc.left || a.All() != tc.alarm {
			t.Errorf("%+v: %d bytes of garbage are left; alarms %v", tc, c.free.Load(), a.All())
		}
	}
}
