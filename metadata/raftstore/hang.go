package raftstore

import (
	"regexp"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"time"
)

// A deadlock can stop the state machine while Raft goes on. As leader, such a node would keep sending heartbeats and serve no request, so
// the whole cluster would stand still. The state machine hangs if it has stood still for hangTimeout while a majority of the voters has
// applied later commands. The node is then treated like one whose disk hangs alone (stall.go).
//
// The state machine stands still only while it waits for other code: for the readers of the state, or for its subscribers. Executing a
// command and loading a snapshot wait for nothing, so they are no standstill, however slow the node is. The watch has a goroutine of its
// own, which takes no lock that a reader or a subscriber may hold for long.

const (
	hangTimeout = 5 * time.Second
	// hangTick is the interval of the watch. The watch counts its ticks and reads no clock, so a suspension of the process does not count.
	hangTick = 250 * time.Millisecond
	// timePerObject is how long subscribers may work on each object before their time counts as a standstill. It leaves room for a node
	// that is many times slower than usual.
	timePerObject = time.Millisecond
)

// wait is one call of the state machine to code that may block. The watch tells waits apart by their addresses.
type wait struct {
	allowed time.Duration // the part of the wait that counts as work
}

// await runs call, which may block and works on the given number of objects, as a wait that the watch sees. notify is held.
func (f *fsm) await(objects int, call func()) {
	f.waiting.Store(&wait{allowed: time.Duration(objects) * timePerObject})
	defer f.waiting.Store(nil)
	call()
}

// standstill measures one wait of the state machine.
type standstill struct {
	of     *wait
	waited time.Duration
	alone  time.Duration // the part beyond the allowed time in which a majority has been ahead
}

// tick adds one hangTick. present is the wait that the state machine is in, or nil. A tick during a stall of the disk does not count,
// because the rules for stalled disks decide then.
func (s *standstill) tick(present *wait, majorityAhead, diskStalls bool) {
	if present == nil || present != s.of {
		*s = standstill{of: present}
		return
	}
	if diskStalls {
		return
	}
	s.waited += hangTick
	if majorityAhead && s.length() > 0 {
		s.alone += hangTick
	}
}

// length returns for how long the state machine has stood still.
func (s *standstill) length() time.Duration {
	if s.of == nil {
		return 0
	}
	return max(s.waited-s.of.allowed, 0)
}

func (s *standstill) hangs() bool { return s.alone >= hangTimeout }

// hangWatch holds the results of the last tick of watchStateMachine.
type hangWatch struct {
	hangs  atomic.Bool
	length atomic.Int64
}

// Hangs reports whether this node's state machine hangs. View may block meanwhile.
func (s *Store) Hangs() bool { return s.hang.hangs.Load() }

// Standstill returns for how long this node's state machine has stood still, whatever the other nodes have applied.
func (s *Store) Standstill() time.Duration { return time.Duration(s.hang.length.Load()) }

// watchStateMachine keeps Hangs and Standstill up to date until the Store is closed.
func (s *Store) watchStateMachine() {
	tick := time.NewTicker(hangTick)
	defer tick.Stop()
	var still standstill
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-tick.C:
		}
		present := s.fsm.waiting.Load()
		still.tick(present, present != nil && s.majorityIsAhead(), s.Stalled() > hangTick)
		s.hang.length.Store(int64(still.length()))
		if hangs := still.hangs(); s.hang.hangs.Swap(hangs) != hangs {
			s.reportHang(hangs)
		}
	}
}

// majorityIsAhead reports whether a majority of the voters, without this node, has applied commands that this node has not.
func (s *Store) majorityIsAhead() bool {
	voters, ahead := s.Voters(), 0
	for _, voter := range voters {
		if voter != s.cfg.Self && s.cfg.PeerApplied(voter) > s.Applied() {
			ahead++
		}
	}
	return ahead > len(voters)/2
}

// reportHang tells the node and its log that a hang has begun or ended.
func (s *Store) reportHang(hangs bool) {
	if s.cfg.OnHang != nil {
		s.cfg.OnHang()
	}
	if !hangs {
		s.log.Info("this node applies changes of the metadata again")
		return
	}
	s.log.Error("this node has stopped applying changes of the metadata, so the other nodes go on without it", "applied", s.Applied())
	s.logGoroutines()
}

// profileFrame matches a frame in the text of a goroutine profile, and captures its function, and its file's name with the line.
var profileFrame = regexp.MustCompile(`(?m)^#\t\w+\t(?:\S*/)?(\S+)\+0x\w+\t+.*?([^/\t]+)$`)

// logGoroutines logs each distinct stack on a line of its own, innermost call first, because the log clips long values.
func (s *Store) logGoroutines() {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // a Builder takes every write
	_, groups, _ := strings.Cut(profile.String(), "\n")
	for group := range strings.SplitSeq(strings.TrimSpace(groups), "\n\n") {
		count, _, _ := strings.Cut(group, " ")
		var calls []string
		for _, frame := range profileFrame.FindAllStringSubmatch(group, -1) {
			calls = append(calls, frame[1]+" "+frame[2])
		}
		s.log.Error("goroutines of the hung node", "count", count, "stack", strings.Join(calls, " < "))
	}
}
