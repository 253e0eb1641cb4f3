package stomp

import (
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

// transaction keeps messages and acknowledgements until its COMMIT. As in RabbitMQ, the commit is atomic for each
// message, not for all together.
type transaction struct {
	messages    door.TxBuffer // each has as notes its destination, and its receipt if one is wanted
	settlements []settlement
	size        door.TxSize
	refused     int // frames that got an ERROR
}

// transactionOf returns the transaction that a frame names, or nil if it names none.
func (c *conn) transactionOf(f *frame) (*transaction, error) {
	name, present := f.header("transaction")
	tx := c.transactions[name]
	if !present {
		return nil, nil
	}
	if tx == nil {
		return nil, softErrorf("Bad transaction", "Invalid transaction identifier: %q\n", name)
	}
	return tx, nil
}

func transactionName(f *frame) (string, error) {
	name, present := f.header("transaction")
	if !present {
		return "", softErrorf("Missing transaction", "%q must include a 'transaction' header\n", f.command)
	}
	return name, nil
}

func (c *conn) begin(f *frame) error {
	name, err := transactionName(f)
	if err != nil {
		return err
	}
	if c.transactions[name] != nil { // as in RabbitMQ, a repeated BEGIN restarts the transaction
		if err := c.abort(f); err != nil {
			return err
		}
	}
	if c.transactions == nil {
		c.transactions = map[string]*transaction{}
	}
	tx := &transaction{messages: c.channel.NewTxBuffer()}
	c.transactions[strings.Clone(name)] = tx
	return c.addTxEntry(tx, len(name))
}

// addTxEntry adds an entry to a transaction. The limit holds for all open transactions of the connection together.
func (c *conn) addTxEntry(tx *transaction, bytes int) error {
	tx.size.Entries++
	tx.size.Bytes += int64(bytes)
	return c.uncommitted.Add(bytes)
}

// postponeSend checks a message, and keeps it for the commit.
func (c *conn) postponeSend(tx *transaction, m outboundMessage) error {
	if err := c.channel.Check(&m.AcceptedMessage); err != nil {
		return err
	}
	if err := c.addTxEntry(tx, m.Size()+len(m.destination)); err != nil {
		return err
	}
	notes := []string{m.destination}
	if m.receipt.wanted {
		notes = append(notes, m.receipt.id)
	}
	c.out.updateStats(func(stats *info.Channel) { stats.Uncommitted++ })
	return tx.messages.Add(m.AcceptedMessage, notes...)
}

func (c *conn) postponeSettlement(tx *transaction, s settlement) error {
	s.tag = strings.Clone(s.tag)
	tx.settlements = append(tx.settlements, s)
	c.out.updateStats(func(stats *info.Channel) { stats.AcksOpen++ })
	return c.addTxEntry(tx, len(s.tag))
}

// failTransaction marks the transaction of a frame that got an ERROR, so that its COMMIT fails. A client need not wait for answers before its COMMIT,
// and the rest of the transaction must not take effect.
func (c *conn) failTransaction(f *frame) {
	if tx, _ := c.transactionOf(f); tx != nil {
		tx.refused++
	}
}

// endTransaction removes the transaction of a COMMIT or an ABORT from the open ones, and returns it.
func (c *conn) endTransaction(f *frame) (*transaction, error) {
	name, err := transactionName(f)
	if err != nil {
		return nil, err
	}
	tx, err := c.transactionOf(f)
	if err != nil {
		return nil, err
	}
	delete(c.transactions, name)
	c.uncommitted.Entries -= tx.size.Entries
	c.uncommitted.Bytes -= tx.size.Bytes
	c.out.updateStats(func(stats *info.Channel) {
		stats.Uncommitted -= uint64(tx.messages.Len())
		stats.AcksOpen -= uint64(len(tx.settlements))
	})
	return tx, nil
}

func (c *conn) abort(f *frame) error {
	tx, err := c.endTransaction(f)
	if err == nil {
		tx.messages.Drop()
	}
	return err
}

// commit handles COMMIT. It applies the acknowledgements only after the transaction's messages are confirmed. So a worker that sends its
// result and acknowledges its task in one transaction keeps the task if the result is refused or lost.
func (c *conn) commit(f *frame) error {
	tx, err := c.endTransaction(f)
	if err != nil {
		return err
	}
	defer tx.messages.Drop()
	if tx.refused > 0 {
		return softErrorf("Transaction failed", "%d of its frames got an ERROR. None of the others was carried out.\n", tx.refused)
	}
	if err := c.out.checkSettlements(tx.settlements); err != nil {
		return err
	}
	var result outcome // counts the commit's unconfirmed (open) and refused messages
	err = tx.messages.Commit(func(a door.AcceptedMessage, notes []string) error {
		m := outboundMessage{a, unconfirmed{destination: notes[0], commit: &result}}
		if len(notes) > 1 {
			m.receipt = receipt{notes[1], true}
		}
		if err := c.client.AwaitAdmission(); err != nil {
			return err
		}
		return c.publish(&m)
	})
	if err != nil {
		return err
	}
	if err := c.await(func(*outbox) bool { return result.open == 0 }, nil); err != nil {
		return err
	}
	if result.refused > 0 {
		return softErrorf("Transaction failed", "%d of its %d messages were refused. Its ACK and NACK frames were not carried out.\n",
			result.refused, tx.messages.Len())
	}
	for _, s := range tx.settlements {
		if err := c.settle(s); err != nil {
			return err
		}
	}
	return c.sendReceipt(f, nil)
}
