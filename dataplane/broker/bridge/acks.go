package bridge

import (
	"math"

	"warren/dataplane/broker/bridge/transfer"
)

// This file acknowledges a run's deliveries at the source. A delivery that the destination has returned as unroutable is "kept": the
// delivery stays unacknowledged, while later ones go on, until its message has arrived (unroutable.go).

// acknowledge acknowledges the deliveries that are ready for it, and counts them as moved. In a run with a Count it withholds the last
// acknowledgements, which would make the source deliver beyond the count. It does not withhold them from a stream, because a stream takes
// no deliveries back, and a new consumer would begin at its offset again.
func (r *run) acknowledge() error {
	most := int64(math.MaxInt32)
	if r.Count >= 0 && r.consumer != "" && !r.fromStream() {
		// Each acknowledgement lets the source deliver one more message, so those of the last prefetch are withheld.
		most = min(most, r.Count-int64(r.prefetch)-r.ackedOrKept)
	}
	moved, err := r.acknowledgeKept()
	var acked, kept int
	if err == nil {
		acked, kept, err = r.sendAcks(int(most))
	}
	moved += acked
	r.ackedOrKept += int64(acked + kept)
	if moved+kept > 0 && r.OnProgress != nil {
		r.OnProgress(acked+kept, r.oldestKept())
	}
	if moved > 0 {
		// In the other ack modes, Progress counts a message when the destination's answer arrives; see readObservedAnswers.
		if r.Mode == transfer.OnConfirm {
			r.Progress.Moved(moved)
		}
		r.OnMoved(moved)
	}
	r.reportKept()
	return closed("source", err)
}

// sendAcks processes up to most deliveries, in order. It acknowledges those that have reached the destination, and keeps unacknowledged
// those that the destination has returned as unroutable. It returns both counts.
//
// It acknowledges one by one while the run keeps a message, because a multiple acknowledgement would include that message. It also does so
// up to the last delivery that RabbitMQ has redelivered. The new master of a mirrored queue stops counting a multiple acknowledgement at
// the first message that it does not know, such as one of the old master, and would keep the consumer's prefetch window full for ever.
func (r *run) sendAcks(most int) (acked, kept int, _ error) {
	for acked+kept < most {
		if tag, l, returned := r.transfer.TakeAside(); returned {
			kept++
			if err := r.keep(tag, l); err != nil {
				return acked, kept, err
			}
			continue
		}
		step, multiple := most-acked-kept, r.kept.count == 0 || r.fromStream()
		if r.lastRedeliveryTag > 0 || !multiple {
			step = 1
		}
		tag, n := r.transfer.Acknowledge(step)
		if n == 0 {
			break
		}
		if err := r.Source.Ack(tag, multiple); err != nil {
			return acked, kept, err
		}
		acked += n
		if tag >= r.lastRedeliveryTag {
			r.lastRedeliveryTag = 0
		}
	}
	return acked, kept, nil
}
