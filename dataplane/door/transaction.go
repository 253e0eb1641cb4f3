package door

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/door/incoming"
)

const (
	// postponedCost is the memory overhead in bytes of a message in a transaction, apart from its strings and body.
	postponedCost = 256
	// recordBytes is the approximate size of a record, a batch of messages that is written to the spool together.
	recordBytes = 64 << 10
)

// TxBuffer holds the messages of an open transaction. If memory is short, they wait in the spool on disk, because in memory they could
// raise the alarm that keeps their own commit from being read. One goroutine at a time uses a TxBuffer, and ends it with Commit or Drop.
type TxBuffer struct {
	channel *Channel
	account incoming.TxAccount // counts the memory of newest, and keeps the older messages in the spool
	newest  []postponed        // the messages in memory, which follow those in the spool
	count   int
}

// postponed is an AcceptedMessage that waits for its commit, in a form that can be encoded. The spool does not outlast the process, so the
// encoding needs no version.
type postponed struct {
	Publish Publish
	TTL     int64
	Foreign bool // the message names another user as its sender
	Notes   []string
}

// cost estimates the bytes of memory that the message takes.
func (p *postponed) cost() int64 {
	m := &p.Publish.Message
	cost := postponedCost + len(m.Exchange) + len(m.RoutingKey) + len(m.Properties) + len(m.Body)
	for _, note := range p.Notes {
		cost += len(note)
	}
	return int64(cost)
}

// NewTxBuffer returns an empty store for the messages of a new transaction.
func (ch *Channel) NewTxBuffer() TxBuffer {
	return TxBuffer{channel: ch, account: ch.client.Bodies.NewTxAccount()}
}

// Len is how many messages were added.
func (p *TxBuffer) Len() int { return p.count }

// Add keeps a message, with notes that the protocol gets back at the commit. If memory is short, the transaction moves to the
// spool. Add fails if neither memory nor disk has room, and the transaction then has to end.
func (p *TxBuffer) Add(a AcceptedMessage, notes ...string) error {
	m := postponed{a.publish, a.ttl, a.impersonates, notes}
	p.newest = append(p.newest, m)
	p.count++
	p.account.Count(m.cost())
	if p.account.ShouldSpool() && !p.spool() && p.account.IsOverLimit() {
		return Errorf(PreconditionFailed, "the node has neither memory nor disk space for the open transactions; "+
			"commit more often, or free disk space")
	}
	return nil
}

// spool moves the messages that are in memory to the disk, in records of about recordBytes. It reports whether the disk has taken
// all of them.
func (p *TxBuffer) spool() bool {
	for len(p.newest) > 0 {
		n, cost := 0, int64(0)
		for ; n < len(p.newest) && cost < recordBytes; n++ {
			cost += p.newest[n].cost()
		}
		if !p.account.HasSpoolRoom(cost) || !p.putRecord(p.newest[:n]) {
			return false
		}
		clear(p.newest[:n])
		p.newest = p.newest[n:]
		p.account.Count(-cost)
	}
	p.newest = nil
	return true
}

// putRecord writes messages to the spool as one record, and reports success. The last body is a separate part of the record: only
// that body can be large, and this way it is not copied.
func (p *TxBuffer) putRecord(run []postponed) bool {
	last := &run[len(run)-1].Publish.Message
	body := last.Body
	var rest bytes.Buffer
	encoder := msgpack.NewEncoder(&rest)
	encoder.UseArrayEncodedStructs(true)
	last.Body = nil
	err := encoder.Encode(run)
	last.Body = body
	return err == nil && p.account.Put(rest.Bytes(), body)
}

// takeRecord reads the oldest record back from the spool. It waits while an alarm blocks the connection.
func (p *TxBuffer) takeRecord() (run []postponed, err error) {
	p.channel.Flush()
	parts, err := p.account.Take(p.admit)
	for errors.Is(err, incoming.ErrAlarm) {
		p.channel.client.AwaitAlarm()
		parts, err = p.account.Take(p.admit)
	}
	if err == nil {
		err = msgpack.NewDecoder(bytes.NewReader(parts[0])).Decode(&run) // the spool has checked that these are our bytes
	}
	if err != nil {
		p.channel.client.Log.Warn("commit was not completed", "error", err)
		return nil, fmt.Errorf("commit a transaction: %w", err)
	}
	run[len(run)-1].Publish.Message.Body = parts[1]
	return run, nil
}

// admit decides whether a record of so many bytes may be read back now. During an alarm it returns incoming.ErrAlarm, so that the
// commit waits. A commit whose connection has ended goes on despite the alarm, so that it is not left half done, unless the node
// could run out of memory.
func (p *TxBuffer) admit(bytes int64) error {
	c := p.channel.client
	switch checkMemory := c.door.cfg.Memory.CheckHeadroom; {
	// The cases are: no alarm; an alarm while the connection is open; an alarm after the connection has ended.
	case !c.IsBlockedByAlarm():
	case c.Context.Err() == nil:
		return incoming.ErrAlarm
	case checkMemory != nil:
		return checkMemory(bytes)
	}
	return nil
}

// Commit calls publish for each message in order, stops at the first error, and ends the transaction.
func (p *TxBuffer) Commit(publish func(a AcceptedMessage, notes []string) error) error {
	defer p.Drop()
	publishAll := func(run []postponed) error {
		for _, m := range run {
			if err := publish(AcceptedMessage{m.Publish, m.TTL, m.Foreign}, m.Notes); err != nil {
				return err
			}
		}
		return nil
	}
	for p.account.HasSpooled() {
		run, err := p.takeRecord()
		if err == nil {
			err = publishAll(run)
		}
		if err != nil {
			return err
		}
	}
	return publishAll(p.newest)
}

// Drop discards the remaining messages.
func (p *TxBuffer) Drop() {
	p.account.Free()
	p.newest = nil
}
