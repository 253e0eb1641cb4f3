package triage

import (
	"cmp"
	"context"
	"math"

	"warren/dataplane/selection"
	"warren/metadata/state"
)

// Room says how much a queue takes before it drops its oldest messages; nil if it never does.
func (s *Service) Room(ctx context.Context, q *state.Queue) (room *selection.Room, err error) {
	if !dropsHead(q) {
		return nil, nil
	}
	err = s.atMaster(ctx, q, searchWait, func(string) {}, func(master string) (_ string, err error) {
		room, err = s.room(ctx, q, master)
		return "", err
	})
	return room, err
}

// room is nil for a queue without a length limit.
func (s *Service) room(ctx context.Context, q *state.Queue, master string) (*selection.Room, error) {
	limits := settingsOf(q)
	if !limits.MaxLength.Set && !limits.MaxBytes.Set {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()
	figures, err := s.cfg.Masters.Figures(ctx, master, []uint64{q.ID})
	if err != nil || !figures[0].Known {
		return nil, cmp.Or(err, ErrUnavailable)
	}
	f := &figures[0]
	room := &selection.Room{Messages: math.MaxInt64, Bytes: math.MaxInt64, Drained: f.Consumers > 0 && !q.Paused}
	if limits.MaxLength.Set {
		room.Messages = limits.MaxLength.Value - int64(f.Messages-f.MessagesUnacknowledged)
	}
	if limits.MaxBytes.Set {
		room.Bytes = limits.MaxBytes.Value - int64(f.MessageBytesReady)
	}
	return room, nil
}
