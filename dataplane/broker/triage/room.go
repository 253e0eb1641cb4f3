package triage

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"warren/dataplane/broker/deadletter"
	"warren/dataplane/info"
	"warren/dataplane/queue"
	"warren/dataplane/selection"
	"warren/metadata/state"
	"warren/retry"
)

// briefMillis is the longest time to live under which a queue without consumers counts as passing its messages on at once.
const briefMillis = 5000

func expiresSoon(q *state.Queue) bool {
	s := settingsOf(q)
	return s.TTL.Set && s.TTL.Value <= briefMillis
}

// Room says how much a queue takes before it, or a queue that gets its messages at once, is full; nil if there is no such limit.
func (s *Service) Room(ctx context.Context, q *state.Queue) (*selection.Room, error) {
	return s.room(ctx, q, map[uint64]bool{})
}

// room passes over the queues that are seen: a message that returns to one has made room there.
func (s *Service) room(ctx context.Context, q *state.Queue, seen map[uint64]bool) (*selection.Room, error) {
	set := settingsOf(q)
	if seen[q.ID] || !set.MaxLength.Set && !set.MaxBytes.Set && !expiresSoon(q) {
		return nil, nil
	}
	seen[q.ID] = true
	f, err := s.figures(ctx, q)
	if err != nil {
		return nil, err
	}
	room := &selection.Room{Messages: math.MaxInt64, Bytes: math.MaxInt64, Drained: f.Consumers > 0 && !q.Paused, Refuses: set.Overflow != queue.DropHead}
	if set.MaxLength.Set {
		room.Messages = set.MaxLength.Value - int64(f.Messages-f.MessagesUnacknowledged)
	}
	if set.MaxBytes.Set {
		room.Bytes = set.MaxBytes.Value - int64(f.MessageBytesReady)
	}
	saved := set.KeepLetters
	s.cfg.View(func(st *state.State) { saved = saved || deadletter.HasRoute(st, q.Vhost, set.DeadLetters) })
	switch {
	case !expiresSoon(q), room.Drained && (set.TTL.Value > 0 || !saved):
		return room, nil
	case !saved:
		const dropping = "queue '%s' drops what it gets, since its message-ttl is %d, nobody consumes, and no queue gets its dead letters"
		return &selection.Room{Beyond: fmt.Sprintf(dropping, q.Name, set.TTL.Value)}, nil
	}
	return room, s.narrow(ctx, room, q, &f, seen)
}

// narrow limits the room of a queue to what the targets of its dead letters have left after the messages that it has now.
func (s *Service) narrow(ctx context.Context, room *selection.Room, q *state.Queue, f *info.Figures, seen map[uint64]bool) error {
	set, consumed := settingsOf(q), room.Drained
	var targets []*state.Queue
	s.cfg.View(func(st *state.State) { targets = deadletter.Reachable(st, q.Vhost, set.DeadLetters) })
	for _, to := range targets {
		next, err := s.room(ctx, to, seen)
		if err != nil {
			return err
		}
		if next == nil || next.Refuses && set.KeepLetters {
			continue
		}
		messages, bytes := next.Messages-int64(f.MessagesReady+f.MessagesDLX), next.Bytes-int64(f.MessageBytesReady)
		if room.Beyond == "" || messages < room.Messages || bytes < room.Bytes {
			room.Beyond = cmp.Or(next.Beyond, fmt.Sprintf("the dead letters of queue '%s' fill queue '%s'", q.Name, to.Name))
			room.Messages, room.Bytes = min(room.Messages, messages), min(room.Bytes, bytes)
			room.Drained, room.Refuses = consumed || next.Drained, false
		}
	}
	return nil
}

// figures waits for a master that answers. Unlike atMaster, it needs no right to read the queue.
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
