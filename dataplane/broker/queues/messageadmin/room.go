package messageadmin

import (
	"context"
	"fmt"
	"math"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file measures how many messages an operator's move or import can add to a queue without a loss, either there or in the queues that
// receive its expired messages as dead letters. For example, a retry queue with a time to live of 30 seconds and no length limit
// dead-letters into a work queue with max-length 1000. Moving 5000 messages into the retry queue would make the work queue drop most of
// them half a minute later. The retry queue is a stage, and the limit of the work queue is an exit of that stage.

const (
	// A queue with a time to live and without consumers may be meant to drop its messages or to delay them, or may just be waiting for its
	// consumers. The time to live tells these apart. Up to briefTTL, a queue whose dead letters go nowhere counts as dropping its messages.
	// Below longTTL, or if the dead letters go to a queue with consumers, the queue counts as a delay queue, and its exits limit the room.
	briefTTL = 5 * time.Second
	longTTL  = time.Hour
	// longestDelay is how long a tool waits for messages to pass through delay queues.
	longestDelay = time.Minute
	// One part in reservedPart of a queue's limit is left free for other publishers.
	reservedPart = 5

	unlimited = math.MaxInt64
)

// stage is the measured state of one queue that the operator's messages pass through.
type stage struct {
	// own is the room below the queue's own length limits.
	own selection.Room
	// exits are the limits that the queue's messages meet if they expire. consumableInTime is how many more messages would reach its
	// consumers before they expire.
	exits            []exit
	consumableInTime int64
	// likelyToExpire is set if the queue's messages are likely to expire.
	likelyToExpire bool
}

// exit is the room at a place that expired messages reach after delay. Several stages may share the room. beyond describes the place for
// the operator.
type exit struct {
	room   *selection.Room
	delay  time.Duration
	beyond string
}

// survey holds the stages of some target queues, by queue ID. A nil stage sets no limit.
type survey map[uint64]*stage

// Room returns how much a queue can accept without a loss there, or in the queues that get its expired messages. It returns nil if there is
// no limit.
func (s *Service) Room(ctx context.Context, q *state.Queue) (*selection.Room, error) {
	st, err := s.measureStage(ctx, q, survey{})
	return st.room(), err
}

// measureStage measures a queue, unless the survey already has it.
func (s *Service) measureStage(ctx context.Context, q *state.Queue, all survey) (*stage, error) {
	if st, known := all[q.ID]; known {
		return st, nil
	}
	all[q.ID] = nil // ends cycles: a message that returns to the queue has made room there
	set := declare.SettingsFromRecord(q)
	if !set.MaxLength.Set && !set.MaxBytes.Set && !set.TTL.Set || q.Type == state.Stream {
		return nil, nil
	}
	f, err := s.figures(ctx, q)
	if err != nil {
		return nil, err
	}
	// HasConsumers means that consumers take messages from the queue, and Refuses that the queue rejects messages when it is full.
	st := &stage{own: selection.Room{HasConsumers: f.Consumers > 0 && !q.Paused, Refuses: set.Overflow != queue.DropHead}}
	st.own.Messages, st.own.ReservedMessages = roomBelow(set.MaxLength, f.Messages-f.MessagesUnacknowledged+f.RoomReserved)
	st.own.Bytes, st.own.ReservedBytes = roomBelow(set.MaxBytes, f.MessageBytesReady)
	if f.RoomReserved > 0 {
		st.own.LimitReason = fmt.Sprintf("queue '%s' keeps room for %d lost messages that may return when its copies are synchronised",
			q.Name, f.RoomReserved)
	}
	if set.ReservesAllRoom(int(f.RoomReserved)) {
		st.own.Messages = 0
	}
	if set.TTL.Set {
		st.likelyToExpire = !st.own.HasConsumers || set.TTL.Value == 0
		st.consumableInTime = s.consumableInTime(q.ID, &f, ttlOf(q))
		st.exits, err = s.exitsOf(ctx, q, st.own.HasConsumers, all)
	}
	// The messages that the queue has already may expire too, so they take room at each exit first.
	for _, e := range st.exits {
		debit(e.room, int64(f.MessagesReady+f.MessagesDLX), int64(f.MessageBytesReady))
	}
	all[q.ID] = st
	return st, err
}

// ttlOf returns a queue's message time to live.
func ttlOf(q *state.Queue) time.Duration {
	return time.Duration(min(declare.SettingsFromRecord(q).TTL.Value, math.MaxUint32)) * time.Millisecond
}

// roomBelow returns the room that is left under a length limit, and the part of the limit that is kept free for other publishers.
func roomBelow(limit queue.Limit, used uint64) (room, reserved int64) {
	if !limit.Set {
		return unlimited, 0
	}
	return limit.Value - int64(used), limit.Value / reservedPart
}

func hasLimit(r *selection.Room) bool { return r.Messages != unlimited || r.Bytes != unlimited }

// debit subtracts messages and bytes from those dimensions of a room that have a limit.
func debit(r *selection.Room, messages, bytes int64) {
	if r.Messages != unlimited {
		r.Messages -= messages
	}
	if r.Bytes != unlimited {
		r.Bytes -= bytes
	}
}

// exitsOf predicts the path of a message that expires in source, and returns the limits on that path. Where the message would be lost, the
// exit has no room. consumed says that source has consumers.
func (s *Service) exitsOf(ctx context.Context, source *state.Queue, consumed bool, all survey) (exits []exit, err error) {
	origin, queues := loss.Name{VHost: source.Vhost, Name: source.Name}, map[loss.Name]*state.Queue{}
	t := loss.Topology{Reach: func(to loss.Address) (reached map[string]bool) {
		s.cfg.View(func(st *state.State) { reached = routing.ReachableQueues(st, to) })
		return reached
	}}
	direct, _ := t.Targets(deadletter.DescribeQueue(source.Vhost, declare.SettingsFromRecord(source)))
	// Predict calls t.Queue for each queue on the path, which is measured on that occasion. Measuring waits for the queue's master, so a
	// queue that is down is skipped, unless it gets the dead letters of source directly and soon.
	t.Queue = func(name loss.Name) *loss.Queue {
		q, missing := s.queue(name.VHost, name.Name)
		if missing != nil || state.IsHistoryQueue(q.Name) {
			return nil
		}
		facts := deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(q))
		queues[name], facts.Limits = q, loss.Limits{} // the stages keep count of the room
		_, isDirect := direct[q.Name]
		if neededSoon := isDirect && ttlOf(source) <= briefTTL; err == nil && (neededSoon || q.Status != state.QueueDown) {
			var next *stage
			next, err = s.measureStage(ctx, q, all)
			facts.Expires = next != nil && next.likelyToExpire
		}
		return facts
	}
	outcome := t.Predict(loss.Arrival{Queue: origin, Amount: loss.Amount{Messages: 1}, DeadLettered: true})
	// An exit does not count if the messages wait at least longTTL before it, and there are consumers neither at the source nor at the
	// exit.
	add := func(e exit) {
		if consumed || e.delay < longTTL || e.room.HasConsumers {
			exits = append(exits, e)
		}
	}
	delays := map[loss.Name]time.Duration{}
	for _, v := range outcome.Inflows {
		from, next := queues[v.From], all[queues[v.Queue].ID]
		delays[v.Queue] = delays[v.From] + ttlOf(from)
		// A full queue sets no limit if it refuses dead letters that their source then keeps, because nothing is lost.
		if next != nil && hasLimit(&next.own) && !(next.own.Refuses && declare.SettingsFromRecord(from).KeepLetters) {
			why := fmt.Sprintf("the dead letters of queue '%s' fill queue '%s'", from.Name, v.Queue.Name)
			if next.own.LimitReason != "" {
				why += ", and " + next.own.LimitReason
			}
			add(exit{&next.own, delays[v.Queue], why})
		}
	}
	// The risks are the queues in which the message would be dropped.
	for _, l := range outcome.Risks() {
		const dropping = "queue '%s' drops what it gets, since its message-ttl is %d, %s, and no queue gets its dead letters"
		q, why := queues[l.Queue], "nobody consumes"
		hasConsumers := (l.Queue == origin && consumed) || (all[q.ID] != nil && all[q.ID].own.HasConsumers)
		if hasConsumers {
			why = "its consumers do not keep up"
		}
		if hasConsumers || ttlOf(q) <= briefTTL {
			add(exit{&selection.Room{Bytes: unlimited}, delays[l.Queue], fmt.Sprintf(dropping, q.Name, declare.SettingsFromRecord(q).TTL.Value, why)})
		}
	}
	return exits, err
}

// room returns the smallest of the stage's own room and that of its exits, or nil if there is no limit.
func (st *stage) room() *selection.Room {
	if st == nil || len(st.exits) == 0 && !hasLimit(&st.own) {
		return nil
	}
	room := st.own
	for _, e := range st.exits {
		next := st.roomLeftBy(e)
		if next.Messages < room.Messages || next.Bytes < room.Bytes {
			room.LimitReason, room.HasConsumers, room.Delay, room.Refuses = e.beyond, next.HasConsumers, next.Delay, false
		}
		if next.Messages < room.Messages {
			room.Messages, room.ReservedMessages = next.Messages, next.ReservedMessages
		}
		if next.Bytes < room.Bytes {
			room.Bytes, room.ReservedBytes = next.Bytes, next.ReservedBytes
		}
	}
	return &room
}

// roomLeftBy returns the room that an exit leaves the stage. Messages that are consumed before they expire need no room at the exit.
func (st *stage) roomLeftBy(e exit) selection.Room {
	room := *e.room
	switch {
	case !st.own.HasConsumers:
		// Without consumers, all messages reach the exit. Consumers there count only if a tool can wait for the delay.
		room.HasConsumers, room.Delay = room.HasConsumers && e.delay <= longestDelay, e.delay
		return room
	case st.consumableInTime > 0 && (st.consumableInTime > room.Messages || room.Bytes != unlimited):
		room.Messages, room.Bytes = st.consumableInTime, unlimited
	}
	return selection.Room{Messages: room.Messages, Bytes: room.Bytes, HasConsumers: true}
}

// takeMessage subtracts a message of this size from the room of the stage and its exits.
func (st *stage) takeMessage(size int64) {
	if st == nil {
		return
	}
	st.consumableInTime--
	debit(&st.own, 1, size)
	for _, e := range st.exits {
		debit(e.room, 1, size)
	}
}

// figures returns a queue's statistics, and waits for a master that answers. Unlike atMaster, it needs no permission to read the queue.
func (s *Service) figures(ctx context.Context, q *state.Queue) (info.Figures, error) {
	ctx, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()
	for ok := true; ok; ok = retry.Sleep(ctx, pause) {
		now, err := s.queue(q.Vhost, q.Name)
		if err != nil {
			return info.Figures{}, err
		}
		all, err := s.cfg.Masters.Figures(ctx, now.Master, []uint64{now.ID})
		if err == nil && all[0].Known {
			return all[0], nil
		}
	}
	return info.Figures{}, fmt.Errorf("%s does not say how much room it has; %w", nameOf(q), ErrUnavailable)
}
