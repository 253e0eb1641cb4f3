package state

import "slices"

// A shovel or a federation link may declare a queue at its source broker, in which messages wait for it. An edit of the parameter may point
// the job to another broker or exchange, and the old queue would be forgotten with its messages. So the parameter lists such sources until
// the job has cleaned them up.

const numNoteSource = 176

// maxJobSources bounds Parameter.Sources. An upstream has one for each federated exchange.
const maxJobSources = 10_000

// JobSource is a definition under which a job (a shovel or a federation link) may have declared a queue at its source broker. It is kept so
// that the node that runs the job after an edit can still reach that queue.
type JobSource struct {
	// Value is the parameter's value at that time.
	Value string `msgpack:"j"`
	// Exchange and Member are set only for a federation link. They name the federated exchange, and the member of an upstream set, if any.
	Exchange string `msgpack:"x,omitempty"`
	Member   string `msgpack:"m,omitempty"`
}

// NoteSource (FeatureRelease5) adds a source to Parameter.Sources, or removes it if Cleaned is set. It is refused with CodeNotFound if the
// parameter does not exist, and with CodeInvalid if the parameter has too many sources.
type NoteSource struct {
	Vhost     string    `msgpack:"v"`
	Component string    `msgpack:"c"`
	Name      string    `msgpack:"n"`
	Source    JobSource `msgpack:"s"`
	Cleaned   bool      `msgpack:"d,omitempty"`
}

func (*NoteSource) number() uint16 { return numNoteSource }

func (s *State) noteSourceOfJob(c *NoteSource) Result {
	was, ok := s.Parameter(c.Vhost, c.Component, c.Name)
	if !ok {
		return refused(CodeNotFound, KindParameter, c.Vhost, c.Name)
	}
	now := *was
	now.Sources = slices.DeleteFunc(slices.Clone(was.Sources), func(other JobSource) bool { return other == c.Source })
	if !c.Cleaned {
		now.Sources = append(now.Sources, c.Source)
	}
	if len(now.Sources) > maxJobSources {
		return Result{Err: &Error{Code: CodeInvalid, Kind: KindParameter, Vhost: c.Vhost, Name: c.Name, Detail: "it has too many sources"}}
	}
	tablePut(&s.parameters, parameterKey(&now), &now) // no Change is reported, because no node has to start or stop a job
	return Result{}
}
