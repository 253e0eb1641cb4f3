package raftstore

import (
	"bytes"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// timestampPrefix begins the timestamp in a log entry's extensions, and is followed by Unix milliseconds in decimal digits. Raft's own
// timestamp comes from the leader's clock, which may be wrong, so each entry also carries the cluster's real time (Config.RealTime).
const timestampPrefix = "t"

// timestampExtension returns the extension that dates a new entry with the cluster's real time. It is nil without Config.RealTime, and while an older
// release may still read the log (atFloor).
func (s *Store) timestampExtension() []byte {
	if !s.atFloor() || s.cfg.RealTime == nil {
		return nil
	}
	return strconv.AppendInt([]byte(timestampPrefix), s.cfg.RealTime().UnixMilli(), 10)
}

// entryTime returns when an entry was appended: by the cluster's real time if the entry has it, and otherwise by the leader's clock.
func entryTime(l *raft.Log) time.Time {
	digits, marked := bytes.CutPrefix(l.Extensions, []byte(timestampPrefix))
	millis, err := strconv.ParseInt(string(digits), 10, 64)
	if !marked || err != nil {
		return l.AppendedAt
	}
	return time.UnixMilli(millis)
}
