package stomp

import (
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/info"
)

// transaction keeps messages and acknowledgements until its COMMIT. As in RabbitMQ, the commit is atomic for each
// message, not for all together.
type transaction struct {
	messages    []sending
	settlements []settlement
	size        door.Uncommitted
	refused     int // frames that got an ERROR
}

// transactionOf is nil for a frame outside any transaction.
func (c *conn) transactionOf(f *frame) (*transaction, error) {
	name, present := f.header("transaction")
	tx := c.transactions[name]
	if !present {
		return nil, nil
	}
	if tx == nil {
		return nil, complain("Bad transaction", "Invalid transaction identifier: %q\n", name)
	}
	return tx, nil
}

func transactionName(f *frame) (string, error) {
	name, present := f.header("transaction")
	if !present {
		return "", complain("Missing transaction", "%q must include a 'transaction' header\n", f.command)
	}
	return name, nil
}

func (c *conn) begin(f *frame) error {
	name, err := transactionName(f)
	if err != nil {
		return err
	}
	if c.transactions[name] != nil { // as in RabbitMQ, it begins anew
		if _, err := c.endTransaction(f); err != nil {
			return err
		}
	}
	if c.transactions == nil {
		c.transactions = map[string]*transaction{}
	}
	tx := &transaction{}
	c.transactions[strings.Clone(name)] = tx
	return c.count(tx, len(name))
}

// count adds an entry to a transaction. The limit holds for all open transactions of the connection together.
func (c *conn) count(tx *transaction, bytes int) error {
	tx.size.Entries++
	tx.size.Bytes += int64(bytes)
	return c.uncommitted.Add(bytes)
}

func (c *conn) postponeSend(tx *transaction, m sending) error {
	if err := c.channel.Check(&m.Accepted); err != nil {
		return err
	}
	tx.messages = append(tx.messages, m)
	c.out.show(func(shown *info.Channel) { shown.Uncommitted++ })
	return c.count(tx, m.Size()+len(m.destination))
}

func (c *conn) postponeSettlement(tx *transaction, s settlement) error {
	s.tag = strings.Clone(s.tag)
	tx.settlements = append(tx.settlements, s)
	c.out.show(func(shown *info.Channel) { shown.AcksOpen++ })
	return c.count(tx, len(s.tag))
}

// spoil notes that a frame has got an ERROR. A client need not wait for answers before its COMMIT, so the rest of that
// frame's transaction must not be carried out.
func (c *conn) spoil(f *frame) {
	if tx, _ := c.transactionOf(f); tx != nil {
		tx.refused++
	}
}

// endTransaction takes the transaction of a COMMIT or an ABORT from those that are open.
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
	c.out.show(func(shown *info.Channel) {
		shown.Uncommitted -= uint64(len(tx.messages))
		shown.AcksOpen -= uint64(len(tx.settlements))
	})
	return tx, nil
}

// commit settles only when the transaction's messages are confirmed. A worker that sends its result and acknowledges its
// task in one transaction thus keeps the task if the result is refused or lost.
func (c *conn) commit(f *frame) error {
	tx, err := c.endTransaction(f)
	if err != nil {
		return err
	}
	if tx.refused > 0 {
		return complain("Transaction failed", "%d of its frames got an ERROR. None of the others was carried out.\n", tx.refused)
	}
	if err := c.out.check(tx.settlements); err != nil {
		return err
	}
	var result outcome
	for i := range tx.messages {
		tx.messages[i].commit = &result
		if err := c.client.AwaitAdmission(); err != nil {
			return err
		}
		if err := c.publish(&tx.messages[i]); err != nil {
			return err
		}
	}
	if err := c.await(func(*outbox) bool { return result.open == 0 }, nil); err != nil {
		return err
	}
	if result.refused > 0 {
		return complain("Transaction failed", "%d of its %d messages were refused. Its ACK and NACK frames were not carried out.\n",
			result.refused, len(tx.messages))
	}
	for _, s := range tx.settlements {
		if err := c.settle(s); err != nil {
			return err
		}
	}
	return c.receipted(f, nil)
}
