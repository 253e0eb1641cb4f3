package adopt

import (
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func TestSiblingsOfAnUncountedQueueAreNamedToo(t *testing.T) {
	c := &messageMover{ledger: newLedger()}
	c.compareArrived(map[string]uint64{"counted-shard": 3}, "counted-shard", "down-shard")
	if notes := strings.Join(reportOf(c.ledger).Notes, "\n"); !strings.Contains(notes, "counted-shard") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestOnlyWhatCanHaveGoneExcusesAShortfall(t *testing.T) {
	for _, row := range []struct {
		name      string
		arguments rabbit.Table
		brief     int // messages with an expiration
		missing   uint64
	}{
		{name: "one message can expire", brief: 1, missing: 5},
		{name: "all can expire", brief: 10},
		{name: "the queue is far from its limit", arguments: rabbit.Table{"x-max-length": int64(12)}, missing: 6},
	} {
		withClusters(t, func(t *testing.T, c *clusters) {
			c.declare("q", row.arguments)
			c.old.Do(func(ch *rabbit.Channel) (err error) {
				for i := 0; i < 10 && err == nil; i++ {
					err = ch.Publish("", "q", false, false, rabbit.Publishing{Expiration: map[bool]string{true: "60000"}[i >= 10-row.brief]})
				}
				return err
			})
			c.cut(true)
			for range 6 {
				c.here.Take("q")
			}
			time.Sleep(59 * time.Second)
			c.carrier(true).recordShortfall(t.Context(), []string{"q"})
			if got := c.ledger.tally("q").missing; got != row.missing {
				t.Errorf("%s: %d messages count as missing, not %d", row.name, got, row.missing)
			}
		})
	}
}
