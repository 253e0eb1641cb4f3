//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
)

// A declaration that follows a removal creates its object anew, also through a node that has just been promised that
// nothing is removed, and that learns of the removal late.
func TestStagedRedeclareAfterRemoval(t *testing.T) {
	// With the short delays the node hears that the promise is withdrawn. With the long one the promise runs out.
	for _, delay := range []time.Duration{10 * time.Millisecond, 300 * time.Millisecond, 1200 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, behind, _ := c.roles()
				remover, watcher, late := leader.channel(), leader.Connect(), behind.channel()
				exists := func() bool {
					ch, err := watcher.Channel()
					must(t, err)
					return ch.ExchangeDeclarePassive("x", "fanout", true, false, false, false, nil) == nil
				}
				for range 5 { // the leader promises nothing while it has other commands under way
					time.Sleep(3 * time.Second) // a node that seems far away asks for no promise
					declareFanout(t, late)
					declareFanout(t, late)
					var before time.Duration
					c.net.set(leader.Machine.Name, behind.Machine.Name, func(p *Path) { before, p.Latency = p.Latency, delay })
					removed := make(chan error, 1)
					c.all.Go(func() { removed <- remover.ExchangeDelete("x", false, false) })
					for exists() {
						time.Sleep(time.Millisecond + delay/100)
					}
					declareFanout(t, late)
					must(t, <-removed)
					if !exists() {
						t.Error("the exchange is gone after it was declared")
					}
					c.net.set(leader.Machine.Name, behind.Machine.Name, func(p *Path) { p.Latency = before })
				}
			})
		})
	}
}

// With warren.fast_failover, a queue confirms again within 1.5 s of virtual time after its master has fallen silent.
func TestFastFailover(t *testing.T) {
	fast, _, err := config.Parse("f", []byte("warren.fast_failover = true"))
	must(t, err)
	for _, leads := range []bool{false, true} {
		for phase := range 4 {
			t.Run(fmt.Sprint("leads=", leads, ",phase=", phase), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					took := silentFailover(t, fast.Timing, leads, time.Duration(phase)*fast.Timing.HeartbeatInterval/4)
					t.Log(took)
					if took > 1500*time.Millisecond {
						t.Errorf("confirms paused for %v", took)
					}
				})
			})
		}
	}
}
