package raftstore

import (
	"bytes"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// Raft dates an entry by the leader's clock, which may be wrong. So the entry's extensions have the cluster's
// real time as well: instantMark, and Unix milliseconds in decimal digits.
const instantMark = "t"

// instant returns the extension that dates a new entry with the cluster's real time. It is nil below the floor, or without Config.RealTime.
func (s *Store) instant() []byte {
	if !s.atFloor() || s.cfg.RealTime == nil {
		return nil
	}
	return strconv.AppendInt([]byte(instantMark), s.cfg.RealTime().UnixMilli(), 10)
}

// instantOf returns when an entry was appended: by the cluster's real time if the entry has it, and otherwise by the leader's clock.
func instantOf(l *raft.Log) time.Time {
	digits, marked := bytes.CutPrefix(l.Extensions, []byte(instantMark))
	millis, err := strconv.ParseInt(string(digits), 10, 64)
	if !marked || err != nil {
		return l.AppendedAt
	}
	return time.UnixMilli(millis)
}
