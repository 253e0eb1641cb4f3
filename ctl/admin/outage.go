package admin

// OutageUnknown is the kind of an Outage that the answering node cannot judge, because its metadata may be out of date.
const OutageUnknown = "unknown"

// Outage says what a queue that is down waits for. It has the fields of mastership.Outage, which describes them.
type Outage struct {
	// Kind is a mastership.OutageKind, or OutageUnknown.
	Kind         string   `msgpack:"kind" json:"kind"`
	From         []string `msgpack:"from,omitempty" json:"from,omitempty"`
	Awaited      []string `msgpack:"awaited,omitempty" json:"awaited,omitempty"`
	TooFewCopies bool     `msgpack:"too_few_copies,omitempty" json:"too_few_copies,omitempty"`
}
