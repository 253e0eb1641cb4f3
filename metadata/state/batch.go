package state

import (
	"encoding/binary"
	"fmt"
)

// numBatch is the number of Batch; see command.go.
const numBatch = 100

// Batch executes many commands about the copies of queues in one entry of the Raft log. Each command, called a part, succeeds or is refused
// independently (Result.Part). A queue changes at most once in a batch, so that its members see every view and epoch.
type Batch struct {
	Commands [][]byte `msgpack:"c"` // each encoded by Encode, with a zero Request
	// Urgent is set if every part is urgent; see the function Urgent.
	Urgent bool `msgpack:"u"`
}

func (*Batch) number() uint16 { return numBatch }

// NewBatch makes a Batch of commands for which BatchQueue names different queues.
func NewBatch(cmds []Command) (*Batch, error) {
	b := &Batch{Commands: make([][]byte, len(cmds)), Urgent: true}
	for i, cmd := range cmds {
		data, err := Encode(cmd, Request{})
		if err != nil {
			return nil, err
		}
		b.Commands[i], b.Urgent = data, b.Urgent && IsUrgent(cmd)
	}
	return b, nil
}

// BatchQueue is the queue that a command is about; ok is false if the command cannot be part of a Batch.
func BatchQueue(cmd Command) (id uint64, ok bool) {
	switch c := cmd.(type) {
	case *MirrorReady:
		return c.Queue, true
	case *MirrorSynchronised:
		return c.Queue, true
	case *MirrorUnsynchronised:
		return c.Queue, true
	case *RecoverQueue:
		return c.Queue, true
	case *MasterActing:
		return c.Queue, true
	case *TransferMaster:
		return c.Queue, true
	case *KeepMaster:
		return c.Queue, true
	case *DismissReserve:
		return c.Queue, true
	case *DropMirror:
		return c.Queue, true
	case *LeaveOutMirror:
		return c.Queue, true
	case *ReplaceMirror:
		return c.Queue, true
	case *AddStandIn:
		return c.Queue, true
	case *ReadmitCopy:
		return c.Queue, true
	case *ReleaseHolder:
		return c.Queue, true
	case *ReportFollowing:
		return c.Queue, true
	case *DatePurge:
		return c.Queue, true
	case *NotePurge:
		return c.Queue, true
	}
	return 0, false
}

// batch executes the parts of a Batch in order, and returns one code for each. A part is refused as stale if an earlier part has changed its queue.
func (s *State) batch(index uint64, c *Batch) Result {
	codes := make([]byte, len(c.Commands))
	for i, data := range c.Commands {
		cmd, _, _, err := Decode(data)
		if err != nil {
			panic(fmt.Sprintf("metadata entry %d, part %d: %v; this node is too old for the cluster, or its log is damaged", index, i, err))
		}
		id, ok := BatchQueue(cmd)
		if _, changed := s.changeIndexByQueue[id]; !ok {
			codes[i] = byte(CodeInvalid)
		} else if changed {
			codes[i] = byte(CodeStale)
		} else if r := s.execute(index, cmd); r.Err != nil {
			codes[i] = byte(r.Err.Code)
		}
	}
	return Result{Parts: string(codes)}
}

// Part returns the refusal of the i-th command of a Batch, or nil if that command succeeded. queue is the ID of the command's queue, and is
// used in the error.
func (r Result) Part(i int, queue uint64) error {
	if i >= len(r.Parts) || r.Parts[i] == 0 {
		return r.Refusal()
	}
	return &Error{Code: Code(r.Parts[i]), Kind: KindQueue, Name: formatID(queue), Detail: "the command does not fit the queue's record"}
}

// IsUrgent reports whether publishers are waiting for a command because a node has failed. An urgent command does not queue behind other
// proposals.
func IsUrgent(cmd Command) bool {
	switch c := cmd.(type) {
	case *NodesDown, *LeaveOutMirror:
		return true
	case *Batch:
		return c.Urgent
	}
	return false
}

// manyObjects is the number of queues and bindings at which a walk over all of them takes long enough to delay heartbeats.
const manyObjects = 2000

// IsSlowToApply says whether applying an encoded command may take long, because it is large or concerns all objects of a large cluster. The
// owner applies such a command to a Clone, so that readers need not wait.
func (s *State) IsSlowToApply(data []byte) bool {
	if len(data) < headerBytes {
		return false
	}
	switch binary.BigEndian.Uint16(data[1:]) {
	case numImport:
		return true
	case numNodeUp, numNodesDown, numSetDraining, numForgetNode, numSetPolicy, numClearPolicy, numDeleteVhost, numDeleteExchange:
		return s.queues.size+s.bindings.size >= manyObjects
	}
	return false
}
