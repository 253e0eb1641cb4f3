package state

import "slices"

const numNoteSource = 176

// mostJobSources bounds Parameter.Sources. An upstream has one for each federated exchange.
const mostJobSources = 10_000

// JobSource is a definition under which a job may have declared a queue at its source. Whichever node runs the job
// after an edit can reach that queue by it.
type JobSource struct {
	// Value is the parameter's.
	Value string `msgpack:"j"`
	// A link also has its federated Exchange, and the Member of a set of upstreams, if any.
	Exchange string `msgpack:"x,omitempty"`
	Member   string `msgpack:"m,omitempty"`
}

// NoteSource (FeatureRelease5) adds a source to Parameter.Sources, or removes one that has been Cleaned. CodeNotFound: the
// parameter; CodeInvalid: it has too many.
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
	if len(now.Sources) > mostJobSources {
		return Result{Err: &Error{Code: CodeInvalid, Kind: KindParameter, Vhost: c.Vhost, Name: c.Name, Detail: "it has too many sources"}}
	}
	tablePut(&s.parameters, parameterKey(&now), &now) // no Change: the jobs of the nodes stay the same
	return Result{}
}
