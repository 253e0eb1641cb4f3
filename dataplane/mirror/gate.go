package mirror

import (
	"iter"

	"warren/dataplane/gm"
)

// Transfer is the copying of messages between a master and one mirror: a synchronisation, or the retrieval of lost messages.
type Transfer struct {
	Mirror gm.Member
	// Run numbers the synchronisations of this copy. It is 0 for a retrieval.
	Run uint64
	// Bytes estimates the size of the whole transfer, and Sent is how many bytes the master has sent so far.
	Bytes, Sent uint64
	// Unanswered is set while batches are in flight. Large is the total size of those that consist of a single message above
	// Limits.BatchBytes.
	Unanswered bool
	Large      int
}

// Verdict is a Gate's answer to a transfer that has a batch to copy.
type Verdict uint8

const (
	// Proceed lets the transfer copy its next batch.
	Proceed Verdict = iota
	// Pause holds a running transfer back for a moment, for example because of a limit on the throughput.
	Pause
	// AwaitTurn says that other transfers come first. The transfer does not block its queue meanwhile.
	AwaitTurn
)

// Gate is the node's scheduler of transfers, as one master sees it. Its methods must not call the Replica.
type Gate interface {
	// Admit is asked before each batch, whose size is estimated. Only a single large message makes that size exceed
	// Limits.BatchBytes. After any verdict but Proceed, the owner calls SyncStep when the answer may have changed.
	Admit(t Transfer, batchBytes int) Verdict
	// Received says that a batch of so many bytes has come in a retrieval.
	Received(t Transfer, bytes int)
	// Buffer returns an empty buffer for a batch, and Recycle takes back a buffer that the link no longer needs.
	Buffer() []byte
	Recycle(buffer []byte)
}

// openGate admits every transfer. It is used if Config.Gate is nil.
type openGate struct{}

func (openGate) Admit(Transfer, int) Verdict { return Proceed }
func (openGate) Received(Transfer, int)      {}
func (openGate) Buffer() []byte              { return nil }
func (openGate) Recycle([]byte)              {}

// Transfers returns the transfers that have something left to copy. A transfer can end in many ways, so the owner compares this list with
// its own after each batch of inputs, and frees the scheduler's slots of the missing ones.
func (r *Replica) Transfers() iter.Seq[Transfer] {
	return func(yield func(Transfer) bool) {
		if r.role != Master {
			return
		}
		for _, m := range r.assignment.View.Members {
			if run := r.runs[m]; run != nil && !run.answered() && !yield(r.transferOf(run)) {
				return
			}
			if v := r.retrievals[m]; v != nil && !v.paused && !yield(r.transferFrom(m, v)) {
				return
			}
		}
	}
}

// transferOf describes the synchronisation of one mirror as a Transfer.
func (r *Replica) transferOf(run *syncRun) Transfer {
	t := Transfer{Mirror: run.mirror, Run: run.id, Sent: run.progress.Bytes, Unanswered: len(run.unanswered) > 0}
	t.Bytes = t.Sent + uint64(r.estimateRemaining(run))*r.averageSize()
	for _, b := range run.unanswered {
		if b.large {
			t.Large += len(b.entries)
		}
	}
	return t
}

// transferFrom describes a retrieval. The master does not know the sizes of the messages that it lacks, so it expects one more batch.
func (r *Replica) transferFrom(m gm.Member, v *retrieval) Transfer {
	return Transfer{Mirror: m, Bytes: v.fetched + uint64(r.limits.BatchBytes), Unanswered: v.asked}
}

// estimateRemaining estimates how many messages a run has yet to send: those below the mirror's baseline, less those sent and those that
// the mirror says it holds and that are not compared yet.
func (r *Replica) estimateRemaining(run *syncRun) int {
	return max(1, r.messagesBelow(run.baseline)-int(run.progress.Done)-run.uncompared)
}

// entryOverhead is about what a message takes in a batch beside its body.
const entryOverhead = 40

// averageSize estimates the size of a message in a batch.
func (r *Replica) averageSize() uint64 {
	st := r.q.Stats()
	return entryOverhead + uint64(st.Bytes)/uint64(max(1, st.Messages))
}
