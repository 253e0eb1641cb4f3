package queue

// Marks in the channel number of an origin (backingqueue.OriginID). A master of an earlier release takes them for part of the number.
const (
	// ResendMark: the publisher keeps what is refused and publishes it again, so a refusal makes no dead letter.
	ResendMark = 1 << 62
	// AdoptMark: the messages were in this queue in another cluster, and fit whatever its limits are.
	AdoptMark = 1 << 63
)

func (o *originState) marked(mark uint64) bool { return o.id.Channel&mark != 0 && !IsLetter(o.id) }

// limits are those of a queue's length and of its bytes.
type limits [2]Limit

func (p *Process) limits() limits { return limits{p.set.MaxLength, p.set.MaxBytes} }
