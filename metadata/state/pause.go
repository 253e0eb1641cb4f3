package state

const numPauseQueue = 180

// PauseQueue (FeatureRelease5) stops a queue's deliveries at an operator's request, or resumes them if On is false. It is refused with
// CodeNotFound if the vhost or the queue does not exist, and with CodeInvalid for a stream or one of the broker's own queues.
type PauseQueue struct {
	Vhost string `msgpack:"v"`
	Queue string `msgpack:"q"`
	On    bool   `msgpack:"o"`
}

func (*PauseQueue) number() uint16 { return numPauseQueue }

func (s *State) pauseQueue(c *PauseQueue) Result {
	if _, ok := s.Vhost(c.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	was, ok := s.Queue(c.Vhost, c.Queue)
	invalid := func(detail string) Result {
		return Result{Err: &Error{Code: CodeInvalid, Kind: KindQueue, Vhost: c.Vhost, Name: c.Queue, Detail: detail}}
	}
	switch {
	case !ok:
		return refused(CodeNotFound, KindQueue, c.Vhost, c.Queue)
	case was.Paused == c.On:
		return Result{}
	case was.DeclaredType() == Stream:
		return invalid("a stream cannot be paused; stop its readers, who can go on from their offsets")
	case IsHoldingQueue(was.Name) || IsBuffer(was.Name):
		return invalid("the broker's own queues cannot be paused; pause the queues that their messages go to")
	}
	q := was.clone()
	q.Paused = c.On
	s.putQueue(q)
	return Result{}
}
