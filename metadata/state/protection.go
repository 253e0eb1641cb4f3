package state

import "fmt"

// numProtect is the number of the command; see command.go.
const numProtect = 80

// Protect protects a queue from deletion by clients and operators, or the whole vhost if Queue is empty. If On is false, it removes the
// protection. It is refused with CodeInvalid for an auto-delete or exclusive queue, and with CodeNotFound if the vhost or the queue does
// not exist.
type Protect struct {
	Vhost string `msgpack:"v"`
	Queue string `msgpack:"q"`
	On    bool   `msgpack:"o"`
}

func (*Protect) number() uint16 { return numProtect }

func (s *State) protect(c *Protect) Result {
	v, ok := largeGet(&s.vhosts, c.Vhost)
	if !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	if c.Queue == "" {
		now := *v
		now.Protected = c.On
		largePut(&s.vhosts, c.Vhost, &now)
		return Result{}
	}
	was, ok := s.Queue(c.Vhost, c.Queue)
	if !ok {
		return refused(CodeNotFound, KindQueue, c.Vhost, c.Queue)
	}
	if c.On && (was.AutoDelete || was.Exclusive) {
		return Result{Err: &Error{Code: CodeInvalid, Kind: KindQueue, Vhost: c.Vhost, Name: c.Queue,
			Detail: "it deletes itself, so that it cannot be protected from deletion"}}
	}
	q := *was
	q.Protected = c.On
	s.putQueue(&q)
	return Result{}
}

// protectedVhostRefusal returns the refusal to delete a virtual host that is protected or has a protected queue, or nil.
func (s *State) protectedVhostRefusal(v *Vhost) *Error {
	detail := ""
	if v.Protected {
		detail = protectedText
	}
	for _, q := range s.VhostQueues(v.Name) {
		if q.Protected && detail == "" {
			detail = protectedQueueText(q)
		}
	}
	if detail == "" {
		return nil
	}
	return &Error{Code: CodeInvalid, Kind: KindVhost, Name: v.Name, Detail: detail}
}

// protectedExchangeRefusal returns the refusal to delete an exchange whose holding queue is protected, or nil.
func (s *State) protectedExchangeRefusal(x *Exchange) *Error {
	name := OwnQueue(x.Name, x.Type)
	if name == "" || !s.protectsHoldingQueues() {
		return nil
	}
	if q, ok := s.Queue(x.Vhost, name); ok && q.Protected {
		return &Error{Code: CodeInvalid, Kind: KindExchange, Vhost: x.Vhost, Name: x.Name, Detail: protectedQueueText(q)}
	}
	return nil
}

func protectedQueueText(q *Queue) string {
	return fmt.Sprintf("its queue '%s' is protected from deletion; remove the protection first, with rabbitmqctl unprotect_queue", q.Name)
}

const protectedText = "it is protected from deletion; remove the protection first"

// ProtectedQueueText is the reason and the remedy for the refusal to delete or purge a protected queue.
const ProtectedQueueText = protectedText + ", with rabbitmqctl unprotect_queue"
