package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

const smallIncoming = 256 << 10

// importer opens a transaction with bodies of many sizes, which exceed smallIncoming.
func (m *member) importer() (ch *client, bodies []string) {
	ch, err := m.logIn("guest", "/")
	must.Succeed(m.t, err)
	ch.Channel, err = ch.conn.Channel() // one without confirms
	must.Succeed(m.t, err)
	must.Succeed(m.t, ch.Tx())
	for i := range 40 {
		body := fmt.Sprintf("%0*d", []int{1, 100_000, 3000, 10}[i%4], i)
		bodies = append(bodies, body)
		_ = ch.Publish("", "q", false, false, rabbit.Publishing{Body: []byte(body), Expiration: "60000"}) // the commit fails then
	}
	time.Sleep(time.Second)
	return ch, bodies
}

func (m *member) spoolsTransactions() {
	m.t.Helper()
	if used, spooled := m.Alarms.Pools.Incoming.Used(), m.Alarms.Pager.Spooled(); used > smallIncoming || spooled == 0 {
		m.t.Fatalf("open transactions have %d bytes in memory, and %d on disk", used, spooled)
	}
}

func TestOpenTransactionsWaitOnDisk(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].Alarms.Pools.Incoming.SetLimit(smallIncoming)
		c := n[0].client().declare("q", nil)
		commits, bodies := n[0].importer()
		rollsBack, _ := n[0].importer()
		leaves, _ := n[0].importer()
		n[0].spoolsTransactions()
		must.Succeed(t, errors.Join(rollsBack.TxRollback(), rollsBack.TxCommit(), leaves.Close(), commits.TxCommit()))
		c.empties("q", bodies...)
		n[0].holdsNothing()

		expires, _ := n[0].importer()
		must.Succeed(t, expires.TxCommit())
		time.Sleep(61 * time.Second)
		c.empties("q")
	})
}

func TestOpenTransactionWithoutMemoryAndDiskIsRefused(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].Alarms.Pools.Incoming.SetLimit(2 * smallIncoming)
		n[0].withoutSpool()
		c := n[0].client().declare("q", nil)
		time.Sleep(time.Minute)
		first, bodies := n[0].importer()
		second, _ := n[0].importer()
		if second.TxCommit() == nil {
			t.Error("the second transaction was taken, too")
		}
		must.Succeed(t, first.TxCommit())
		c.empties("q", bodies...)
		n[0].holdsNothing()
	})
}

func TestSTOMPOpenTransactionsWaitOnDisk(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		m.Alarms.Pools.Incoming.SetLimit(smallIncoming)
		s, body := m.stomp(), fmt.Sprintf("%0*d", smallIncoming, 0)
		for _, name := range []string{"aborted", "committed", "begun again", "begun again"} {
			s.must("BEGIN", "", "transaction", name)
			must.Succeed(t, s.Tell("SEND", []byte(name+body), "destination", "/queue/q", "transaction", name))
		}
		s.must("ABORT", "", "transaction", "aborted")
		m.spoolsTransactions()
		s.must("COMMIT", "", "transaction", "committed").Close()
		m.client().empties("q", "committed"+body)
		m.holdsNothing()
	})
}
