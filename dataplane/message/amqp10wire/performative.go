package amqp10wire

import (
	"math"
	"slices"
)

// Performative is the first value of a frame (section 2.7). The types here omit the fields that a broker does not need. On the wire each is
// a list, whose fields the read functions below pick by their positions in the standard.
type Performative interface{ Described() Described }

// Described implements Performative.
func (d Described) Described() Described { return d }

// Name is the standard's name of a performative.
func Name(p Performative) string { return kindOf(p.Described().Descriptor).String() }

// SASLInit is a client's login. Without a mechanism it is the response to a challenge.
type SASLInit struct {
	Mechanism Symbol
	Response  []byte
}

// Described implements Performative.
func (s *SASLInit) Described() Described { return KindSASLInit.With(s.Mechanism, s.Response) }

// The outcomes of SASL.
const (
	SASLOK        uint8 = 0
	SASLRefused   uint8 = 1
	SASLTransient uint8 = 4
)

// Open begins a connection.
type Open struct {
	ContainerID, Hostname string
	MaxFrameSize          uint32
	ChannelMax            uint16
	IdleTimeout           uint32 // milliseconds
	OfferedCapabilities   any
	Properties            Map
}

func readOpen(c composite) *Open {
	return &Open{
		orZero[string](c, 0), orZero[string](c, 1), optional[uint32](c, 2).Or(math.MaxUint32),
		optional[uint16](c, 3).Or(math.MaxUint16), orZero[uint32](c, 4), c.rawField(7), orZero[Map](c, 9),
	}
}

// Described implements Performative.
func (o *Open) Described() Described {
	return KindOpen.With(o.ContainerID, orNull(o.Hostname), o.MaxFrameSize, o.ChannelMax, orNull(o.IdleTimeout),
		nil, nil, o.OfferedCapabilities, nil, mapOrNull(o.Properties))
}

// Begin begins a session.
type Begin struct {
	RemoteChannel                                             Optional[uint16]
	NextOutgoingID, IncomingWindow, OutgoingWindow, HandleMax uint32
}

func readBegin(c composite) *Begin {
	return &Begin{
		optional[uint16](c, 0), required[uint32](c, 1), required[uint32](c, 2), required[uint32](c, 3),
		optional[uint32](c, 4).Or(math.MaxUint32),
	}
}

// Described implements Performative.
func (b *Begin) Described() Described {
	return KindBegin.With(b.RemoteChannel.field(), b.NextOutgoingID, b.IncomingWindow, b.OutgoingWindow, b.HandleMax)
}

// The settle modes of a sender.
const (
	SendUnsettled uint8 = iota
	SendSettled
	SendMixed
)

// Attach begins a link.
type Attach struct {
	Name                 string
	Handle               uint32
	Receiver             bool // the role of the frame's sender
	SendMode             uint8
	SettleSecond         bool
	Source, Target       *Terminus
	Recovers             bool // the frame names unsettled deliveries of an earlier link
	InitialDeliveryCount uint32
	MaxMessageSize       uint64
	Properties           Map
}

func readAttach(c composite) *Attach {
	return &Attach{
		required[string](c, 0), required[uint32](c, 1), required[bool](c, 2), optional[uint8](c, 3).Or(SendMixed),
		orZero[uint8](c, 4) != 0, readTerminus(c.nested(5)), readTerminus(c.nested(6)),
		len(orZero[Map](c, 7)) > 0 || orZero[bool](c, 8), orZero[uint32](c, 9), orZero[uint64](c, 10), orZero[Map](c, 13),
	}
}

// Described implements Performative.
func (a *Attach) Described() Described {
	var receiveMode uint8
	if a.SettleSecond {
		receiveMode = 1
	}
	return KindAttach.With(a.Name, a.Handle, a.Receiver, a.SendMode, receiveMode, a.Source.field(), a.Target.field(),
		nil, orNull(a.Recovers), Optional[uint32]{a.InitialDeliveryCount, !a.Receiver}.field(),
		orNull(a.MaxMessageSize), nil, nil, mapOrNull(a.Properties))
}

// Terminus is the source or the target of a link, or the coordinator of transactions.
type Terminus struct {
	Kind           Kind
	Address        string
	Durable        uint32
	ExpiryPolicy   Symbol
	Dynamic        bool
	NodeProperties Map
	Capabilities   any

	// Only a source has these.
	DistributionMode         Symbol
	Filter                   Map
	DefaultOutcome, Outcomes any
}

// Has reports whether the terminus names a capability.
func (t *Terminus) Has(capability Symbol) bool {
	return slices.Contains(Items(t.Capabilities), any(capability))
}

// readTerminus decodes a source, a target or a coordinator, and returns nil for a null.
func readTerminus(c composite) *Terminus {
	switch c.kind {
	case 0:
		return nil
	case KindCoordinator:
		return &Terminus{Kind: c.kind}
	case KindSource, KindTarget:
	default:
		c.fail("%v is no source or target", c.kind)
	}
	t := &Terminus{
		Kind: c.kind, Address: c.text(0).Value, Durable: orZero[uint32](c, 1), ExpiryPolicy: Symbol(c.text(2).Value),
		Dynamic: orZero[bool](c, 4), NodeProperties: orZero[Map](c, 5), Capabilities: c.rawField(6),
	}
	if c.kind == KindSource {
		t.DistributionMode, t.Filter = Symbol(c.text(6).Value), orZero[Map](c, 7)
		t.DefaultOutcome, t.Outcomes, t.Capabilities = c.rawField(8), c.rawField(9), c.rawField(10)
	}
	return t
}

func (t *Terminus) field() any {
	if t == nil {
		return nil
	}
	fields := []any{
		orNull(t.Address), orNull(t.Durable), orNull(t.ExpiryPolicy), nil, orNull(t.Dynamic), mapOrNull(t.NodeProperties),
	}
	if t.Kind == KindSource {
		fields = append(fields, orNull(t.DistributionMode), mapOrNull(t.Filter), t.DefaultOutcome, t.Outcomes)
	}
	return t.Kind.With(append(fields, t.Capabilities)...)
}

// Flow announces the windows of a session and, if it has a handle, the credit of a link.
type Flow struct {
	NextIncomingID, IncomingWindow, NextOutgoingID, OutgoingWindow uint32
	Handle, DeliveryCount, LinkCredit, Available                   Optional[uint32]
	Drain, Echo                                                    bool
}

func readFlow(c composite) *Flow {
	return &Flow{
		orZero[uint32](c, 0), required[uint32](c, 1), required[uint32](c, 2), required[uint32](c, 3),
		optional[uint32](c, 4), optional[uint32](c, 5), optional[uint32](c, 6), optional[uint32](c, 7),
		orZero[bool](c, 8), orZero[bool](c, 9),
	}
}

// Described implements Performative.
func (f *Flow) Described() Described {
	return KindFlow.With(f.NextIncomingID, f.IncomingWindow, f.NextOutgoingID, f.OutgoingWindow,
		f.Handle.field(), f.DeliveryCount.field(), f.LinkCredit.field(), f.Available.field(),
		orNull(f.Drain), orNull(f.Echo))
}

// Remaining returns how much of a granted window or credit is left. unseen is how much had been used that the peer did not yet know of when
// it granted it.
func Remaining(granted, unseen uint32) uint32 {
	return granted - min(granted, uint32(max(0, int32(unseen))))
}

// Transfer carries a message, or a part of one. The encoder uses the delivery's ID as its tag.
type Transfer struct {
	Handle                      uint32
	DeliveryID                  Optional[uint32]
	Format                      uint32
	Settled, More, SettleSecond bool
	State                       Kind
	Resume, Aborted             bool
}

// MaxTransferHead is the largest size of a transfer frame that this package encodes, without its payload.
const MaxTransferHead = 64

func readTransfer(c composite) *Transfer {
	return &Transfer{
		required[uint32](c, 0), optional[uint32](c, 1), orZero[uint32](c, 3), orZero[bool](c, 4), orZero[bool](c, 5),
		orZero[uint8](c, 6) != 0, c.nested(7).kind, orZero[bool](c, 8), orZero[bool](c, 9),
	}
}

// Described implements Performative.
func (t *Transfer) Described() Described {
	return KindTransfer.With(t.Handle, t.DeliveryID.field(), bigEndian.AppendUint32(nil, t.DeliveryID.Value), t.Format,
		t.Settled, orNull(t.More), nil, nil, orNull(t.Resume), orNull(t.Aborted))
}

// Disposition reports the outcome of the deliveries from First to Last.
type Disposition struct {
	Receiver    bool // the role of the frame's sender
	First, Last uint32
	Settled     bool
	Outcome
}

// Outcome is the state of a delivery. State is 0 if it has none.
type Outcome struct {
	State                 Kind
	Error                 *Error // only for KindRejected
	Failed, Undeliverable bool   // only for KindModified
	Annotations           Map    // only for KindModified
}

func readDisposition(c composite) *Disposition {
	first, state := required[uint32](c, 1), c.nested(4)
	o := Outcome{State: state.kind}
	switch o.State {
	case KindRejected:
		o.Error = readError(state.nested(0))
	case KindModified:
		o.Failed, o.Undeliverable, o.Annotations = orZero[bool](state, 0), orZero[bool](state, 1), orZero[Map](state, 2)
	}
	return &Disposition{required[bool](c, 0), first, optional[uint32](c, 2).Or(first), orZero[bool](c, 3), o}
}

// Described implements Performative.
func (d *Disposition) Described() Described {
	var state any
	if d.State == KindModified {
		state = d.State.With(d.Failed, d.Undeliverable, mapOrNull(d.Annotations))
	} else if d.State != 0 {
		state = d.State.With(d.Error.field())
	}
	return KindDisposition.With(d.Receiver, d.First, d.Last, d.Settled, state)
}

// Detach ends a link.
type Detach struct {
	Handle uint32
	Closed bool
	Error  *Error
}

// Described implements Performative.
func (d *Detach) Described() Described { return KindDetach.With(d.Handle, d.Closed, d.Error.field()) }

// End ends a session.
type End struct{ Error *Error }

// Described implements Performative.
func (e *End) Described() Described { return KindEnd.With(e.Error.field()) }

// Close ends a connection.
type Close struct{ Error *Error }

// Described implements Performative.
func (c *Close) Described() Described { return KindClose.With(c.Error.field()) }
