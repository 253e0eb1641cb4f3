package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// smallPool is what the windows of a node have together.
const smallPool = 400 << 10

func (m *member) shovelBetween(from, to, ends string) {
	m.t.Helper()
	m.do(&state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: from,
		Value: `{` + ends + `,"src-queue":"` + from + `","dest-queue":"` + to + `"}`})
}

// mostHeld is the most that the node's windows hold in memory within a time.
func (m *member) mostHeld(within time.Duration) (most int64) {
	for began := time.Now(); time.Since(began) < within; time.Sleep(50 * time.Millisecond) {
		most = max(most, m.transfers.Used())
	}
	return most
}

func TestLargeMessagesTakeTurnsWithoutDiskSpace(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].transfers.SetLimit(smallPool)
		const size = 500 << 10
		c := n[0].client().declare("full", roomForOne)
		c.publish("full", "in the way")
		space, err := n[0].disk.Space("/data")
		must.Succeed(t, err)
		n[0].Alarms.SetDiskFreeLimit(config.Limit{Absolute: space.Free - 100<<20})
		for _, name := range numbered(3) {
			c.declare(name, nil).publish(name, fmt.Sprint(name, strings.Repeat(" ", size)))
			n[0].shovelBetween(name, "full", sourceHere+`,"dest-uri":"amqp://"`)
		}
		if most := n[0].mostHeld(3 * time.Second); most/size != 1 {
			t.Errorf("the shovels hold %d bytes at once", most)
		}
		if most := n[0].mostHeld(20 * time.Second); most/size != 2 {
			t.Errorf("the shovels hold %d bytes, want one message beside the stuck one", most)
		}
		for range 4 {
			must.Succeed(t, c.take("full").Ack(false))
		}
	})
}
