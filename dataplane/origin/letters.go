package origin

import (
	"sort"

	"warren/dataplane/base/deque"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file sends dead letters from a source queue whose master is on this node to this attachment's queue. Each letter is published under
// an origin of its own, which names its position in the source, so that the target recognises a repeat from any node (mirroring.md,
// Origins). Letters use no flow-control credit. Their source has a window of its own, and two full queues that dead-letter into each other
// must not wait for each other.

// letter is a dead letter on its way to this queue.
type letter struct {
	ref          uint64 // the short number that stands for id in messages to the master
	id           backingqueue.OriginID
	message      message.Message
	permit       FanOutPermit // lets it be in flight, if the message goes to many queues; see fanout.go
	done         bool         // answered; its origin stays open until CloseLetter
	tried        bool         // it may have been sent to a master before
	kept         bool         // its source keeps it if it is refused
	mustNotEvict bool         // a full queue is to refuse it rather than push another message out
	waits        bool         // it is in unsentLetters
	named        bool         // its origin was announced to the master in this session
}

// PublishLetter takes a dead letter. Exactly one output LetterAnswered answers it, however often the master changes. again says that an earlier
// master of its source may have sent it. kept says that the source keeps it if it is refused.
func (a *Attachment) PublishLetter(id backingqueue.OriginID, m message.Message, again, kept bool) {
	a.keepLetter(MovedMessage{ID: id, Message: m, IsRetry: again}, kept)
}

// MovedMessage is a message that an operator moves to this queue. It travels like a dead letter that its source keeps. IsRetry says that the message
// may have been sent before. With NoEviction, a full queue refuses it rather than push another message out.
type MovedMessage struct {
	ID                  backingqueue.OriginID
	Message             message.Message
	IsRetry, NoEviction bool
}

// PublishMoved is PublishLetter for several moved messages.
func (a *Attachment) PublishMoved(all []MovedMessage) {
	for _, m := range all {
		a.keepLetter(m, true)
	}
}

// keepLetter keeps a letter, and has it sent if a session is open. A letter that is known already is sent again. If the
// queue is down or deleted, the letter is answered at once.
func (a *Attachment) keepLetter(m MovedMessage, kept bool) {
	id, code := m.ID, a.downCode // downCode is why the queue cannot be used, or 0
	if a.closed {
		code = protocol.ErrDeleted
	}
	if code != 0 {
		a.outs = append(a.outs, Output{Kind: LetterAnswered, Letter: id, Code: code})
		return
	}
	l := a.letters[id]
	if l == nil {
		a.nextRef++
		l = &letter{ref: a.nextRef, id: id}
		a.letters[id] = l
		a.letterRefs[l.ref] = l
	}
	l.message, l.done, l.tried, l.kept, l.mustNotEvict = m.Message, false, l.tried || m.IsRetry, kept, m.NoEviction
	if a.state == open {
		a.queueLetter(l)
		a.sendPending()
	}
}

// queueLetter has the letter sent as soon as the link has room.
func (a *Attachment) queueLetter(l *letter) {
	if !l.waits {
		l.waits = true
		a.unsentLetters.Push(l)
	}
}

// CloseLetter says that the letter will never be sent again, so that the master can close its origin.
func (a *Attachment) CloseLetter(id backingqueue.OriginID) {
	if l := a.letters[id]; l != nil {
		if a.state == open {
			a.announceLetter(l)
			a.closeBatches() // so that nothing added later overtakes CloseOrigin
			a.send(&protocol.CloseOrigin{Header: a.head(), Ref: l.ref})
		}
		a.ForgetLetter(id)
	}
}

// ForgetLetter drops the letter without telling the master, which goes on remembering its origin. It is called when the letter's source has
// its master elsewhere now, or will send the letter again.
func (a *Attachment) ForgetLetter(id backingqueue.OriginID) {
	if l := a.letters[id]; l != nil {
		a.endPermit(&l.permit)
		delete(a.letters, id)
		delete(a.letterRefs, l.ref)
	}
}

// origin describes the letter's origin for the master. The letter is its only publish, with the number 1.
func (l *letter) origin() protocol.AttachOrigin {
	o := protocol.AttachOrigin{Ref: l.ref, ID: l.id, Lowest: 1, SourceKeeps: l.kept, NoEviction: l.mustNotEvict}
	if l.tried {
		o.HighestSent = 1
	}
	return o
}

// announceLetter tells the master the letter's origin, once in a session. openLetters is the Attach to which origins are being added, and
// openLetterItems the Publish to which letters are being added.
func (a *Attachment) announceLetter(l *letter) {
	if l.named {
		return
	}
	l.named = true
	if at := a.openLetters; at == nil || a.batchFull(len(at.Origins)) {
		a.openLetters = &protocol.Attach{Header: a.head()}
		a.send(a.openLetters)
		a.openLetterItems = nil // a letter must not go in a Publish that precedes its origin's Attach
	}
	a.openLetters.Origins = append(a.openLetters.Origins, l.origin())
}

// awaitsAnswer reports whether a letter has been neither answered nor forgotten.
func (a *Attachment) awaitsAnswer(l *letter) bool { return !l.done && a.letters[l.id] == l }

// sendLetter adds a letter to the open batch of letters, unless it has been answered or forgotten while it waited.
func (a *Attachment) sendLetter(l *letter) {
	l.waits = false
	if !a.awaitsAnswer(l) {
		return
	}
	a.announceLetter(l)
	p := a.openLetterItems
	if p == nil || a.publishBatchFull(p, a.openLetterBytes) {
		p = &protocol.Publish{Header: a.head()}
		a.openLetterItems, a.openLetterBytes = p, 0
		a.send(p)
	}
	l.tried = true
	p.Items = append(p.Items, protocol.PublishItem{Ref: l.ref, Number: 1, Message: l.message.WithFanOut(1)})
	size := protocol.Size(&l.message)
	a.openLetterBytes += size
	a.room -= size
}

// handleLetterResult outputs the master's confirm or nack of a letter, and lets go of its message. The letter's origin stays
// until CloseLetter.
func (a *Attachment) handleLetterResult(r protocol.Result) {
	l := a.letterRefs[r.Ref]
	if l == nil || l.done {
		return
	}
	a.endPermit(&l.permit)
	l.done, l.message = true, message.Message{}
	answer := Output{Kind: LetterAnswered, Letter: l.id}
	if r.Nack {
		answer.Code = protocol.ErrRefused
	}
	a.outs = append(a.outs, answer)
}

// sortedLetters returns all letters in the order of their arrival.
func (a *Attachment) sortedLetters() []*letter {
	ls := make([]*letter, 0, len(a.letters))
	for _, l := range a.letters {
		ls = append(ls, l)
	}
	sort.Slice(ls, func(i, j int) bool { return ls[i].ref < ls[j].ref })
	return ls
}

// attachLetters names the origins of all letters at the beginning of a session.
func (a *Attachment) attachLetters() {
	var at *protocol.Attach
	for _, l := range a.sortedLetters() {
		if at == nil || a.batchFull(len(at.Origins)) {
			at = &protocol.Attach{Header: a.head()}
			a.send(at)
		}
		at.Origins = append(at.Origins, l.origin())
		l.named = true
	}
}

// resendLetters puts all unanswered letters in line to be sent in a new session.
func (a *Attachment) resendLetters() {
	a.openLetterItems, a.unsentLetters = nil, deque.Deque[*letter]{}
	for _, l := range a.sortedLetters() {
		l.waits = false
		if !l.done {
			a.queueLetter(l)
		}
	}
}

// failLetters forgets all letters because the queue is down or deleted, and answers the unanswered ones with the code.
func (a *Attachment) failLetters(code protocol.Code) {
	for _, l := range a.sortedLetters() {
		a.ForgetLetter(l.id)
		if !l.done {
			a.outs = append(a.outs, Output{Kind: LetterAnswered, Letter: l.id, Code: code})
		}
	}
}
