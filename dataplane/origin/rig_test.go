package origin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

var one, two = Channel{1, 1}, Channel{1, 2}

// rig plays the master for an attachment.
type rig struct {
	*Attachment
	t *testing.T
	// windows are what the master's next Welcome grants.
	windows protocol.Welcome
}

// newRig returns an attachment that has a session. A consumer's window is 4 messages and 4000 bytes.
func newRig(t *testing.T, cfg Config) *rig {
	cfg.Self = self
	r := &rig{Attachment: New(cfg), t: t, windows: protocol.Welcome{
		Publish: protocol.Credit{Count: 1000, Bytes: 1 << 30}, Consumer: protocol.Credit{Count: 4, Bytes: 4000},
	}}
	r.LinkUp(master)
	r.SetMaster(master, 1)
	r.greetBack()
	r.want("attached")
	return r
}

// receive hands the attachment a message of the present session.
func (r *rig) receive(m protocol.Message) {
	*m.Head() = r.head()
	r.Handle(master, m)
}

// greetBack answers a Hello. The outputs up to that are dropped.
func (r *rig) greetBack() {
	r.Outputs()
	r.receive(new(r.windows))
}

// relink begins a new session with the same master.
func (r *rig) relink() {
	r.LinkDown(master)
	r.LinkUp(master)
	r.greetBack()
}

// sized is a message that counts as so many bytes.
func sized(size int) message.Message {
	return message.Message{Body: make([]byte, size-protocol.Overhead)}
}

func (r *rig) publish(key Channel, sizes ...int) {
	r.t.Helper()
	for _, size := range sizes {
		must.Value(r.Publish(key, sized(size)))(r.t)
	}
}

func (r *rig) answer(results ...protocol.Result) { r.receive(&protocol.Confirm{Results: results}) }

// consume makes a consumer that the master has admitted, and returns its ID.
func (r *rig) consume(key Channel, tag string) uint64 {
	r.t.Helper()
	r.receive(&protocol.Reply{ID: must.Value(r.Consume(key, Consume{Tag: tag}))(r.t)})
	r.Outputs()
	return r.ConsumerID(key, tag)
}

// deliverTo sends a consumer messages of 200 bytes from these positions, and returns the IDs of the deliveries.
func (r *rig) deliverTo(consumer uint64, seqs ...uint64) (ids []uint64) {
	m := &protocol.Deliver{}
	for _, seq := range seqs {
		m.Items = append(m.Items, protocol.DeliverItem{Consumer: consumer, Position: protocol.Position{Epoch: 1, Seq: seq}, Message: sized(200)})
	}
	r.receive(m)
	for _, o := range r.Outputs() {
		for _, d := range o.Deliveries {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

func letterAt(position uint64) backingqueue.OriginID {
	return backingqueue.OriginID{Incarnation: 9, Connection: 1, Channel: position}
}

// want compares the outputs since the last call with their descriptions.
func (r *rig) want(want ...string) {
	r.t.Helper()
	var got []string
	for _, o := range r.Outputs() {
		got = append(got, describeOutput(o))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the outputs are\n%q, want\n%q", got, want)
	}
}

func (r *rig) wantKept(publishes int, bytes int64) {
	r.t.Helper()
	if gotPublishes, gotBytes, _ := r.PendingCounts(); gotPublishes != publishes || gotBytes != bytes {
		r.t.Fatalf("%d publishes of %d bytes are kept, want %d of %d", gotPublishes, gotBytes, publishes, bytes)
	}
}

var codeNames = map[protocol.Code]string{
	protocol.ErrDown: " down", protocol.ErrDeleted: " deleted", protocol.ErrRefused: " refused", protocol.ErrExclusiveConsumer: " exclusive",
}

func describeOutput(o Output) string {
	switch o.Kind {
	case Send:
		return describeMessage(o.Message)
	case Confirmed:
		return fmt.Sprintf("confirmed %d-%d%s", o.First, o.Last, codeNames[o.Code])
	case Nacked:
		return fmt.Sprintf("nacked %d-%d", o.First, o.Last)
	case Unblocked:
		return fmt.Sprint("unblocked ", o.Channel.Channel)
	case Replied:
		return "replied" + codeNames[o.Reply.Code]
	case LetterAnswered:
		return fmt.Sprintf("lettered %d%s", o.Letter.Channel, codeNames[o.Code])
	case Cancelled:
		return "cancelled " + o.Tag + codeNames[o.Code]
	}
	return fmt.Sprintf("%d deliveries to %d", len(o.Deliveries), o.Channel.Channel)
}

// describeMessage writes a publish as reference.number, and credit as count/bytes. Deliveries are named by their positions.
func describeMessage(m protocol.Message) string {
	var words []string
	add := func(format string, args ...any) { words = append(words, fmt.Sprintf(format, args...)) }
	switch m := m.(type) {
	case *protocol.Hello:
		add("hello")
	case *protocol.Attach:
		for _, o := range m.Origins {
			add("origin %d", o.Ref)
		}
		for _, c := range m.Consumers {
			add("consumer %s", c.Tag)
		}
		for _, d := range m.Outstanding {
			add("holds %d", d.Seq)
		}
		if m.Last {
			add("attached")
		}
	case *protocol.Publish:
		add("publish")
		for _, item := range m.Items {
			add("%d.%d", item.Ref, item.Number)
			if item.AlreadyNacked {
				add("void")
			}
		}
	case *protocol.Ack:
		add("%s", [...]string{protocol.Acked: "ack", protocol.Rejected: "reject", protocol.Requeued: "return"}[m.Outcome])
		for _, r := range m.Seqs {
			add("%d-%d", r.First, r.Last)
		}
		for _, n := range m.Refs {
			add("%d", n.Seq)
		}
		if m.Unseen {
			add("unseen")
		}
		if m.Note != nil {
			add("%s", m.Note)
		}
	case *protocol.CreditGrant:
		add("grant")
		for _, item := range m.Items {
			add("%d/%d", item.Count, item.Bytes)
		}
	case *protocol.CloseOrigin:
		add("close %d", m.Ref)
	case *protocol.Call:
		add("%s", [...]string{
			protocol.OpConsume: "consume", protocol.OpCancel: "cancel", protocol.OpGet: "get", protocol.OpPurge: "purge",
			protocol.OpDepth: "depth", protocol.OpPrepareDelete: "prepare", protocol.OpAbortDelete: "abort",
		}[m.Op])
		if m.After != (protocol.PublishRef{}) {
			add("after %d.%d", m.After.Ref, m.After.Number)
		}
	}
	return strings.Join(words, " ")
}
