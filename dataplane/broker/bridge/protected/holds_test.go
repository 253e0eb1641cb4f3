package protected_test

import (
	"testing"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/queue"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const record = parameter.RestoreRecords + "1"

func restore(value string) state.Command {
	return &state.SetGlobalParameter{Name: record, Value: value}
}

func adoption(value string) state.Command {
	return &state.SetParameter{Vhost: "/", Component: state.ComponentAdoption, Name: state.AdoptionName, Value: value}
}

func TestHoldsFollowTheRecordsOfTheirOwners(t *testing.T) {
	meta := brokertest.NewMetadata(t)
	var set protected.Set
	for _, step := range []struct {
		name, vhost string
		cmd         state.Command
		want        queue.Held
	}{
		{"a tool of version 0.2", "", restore(`{"backup":"b","run":"7"}`), queue.HeldIfRestoring},
		{"other queues", "", restore(`{"keeps":{"/":{"queues":["p"]},"v":{"all_queues":true}}}`), queue.HeldIfRestoring},
		{"by name", "", restore(`{"keeps":{"/":{"queues":["p","q"]}}}`), queue.HeldByName},
		{"an adoption beside it", "/", adoption(`{"phase":"copying"}`), queue.HeldByName},
		{"the adoption alone", "", &state.ClearGlobalParameter{Name: record}, queue.HeldByName},
		{"settled", "/", adoption(`{"phase":"settled"}`), queue.NotHeld},
		{"unreadable", "/", adoption(`[]`), queue.HeldByName},
	} {
		meta.Must(step.cmd)
		meta.View(func(s *state.State) {
			set = set.After(s, state.Change{Vhost: step.vhost})
			if !set.Equal(protected.Read(s)) {
				t.Errorf("%s: the changes lead to %v, but the state has %v", step.name, set, protected.Read(s))
			}
		})
		if got := set.Of(&state.Queue{Vhost: "/", Name: "q"}); got != step.want {
			t.Errorf("%s: the queue is held as %d, want %d", step.name, got, step.want)
		}
	}
}

func TestShovelsWaitIfTheyAreNamedOrReadAHeldQueue(t *testing.T) {
	meta := brokertest.NewMetadata(t)
	meta.Must(restore(`{"backup":"b","holds":{"/":{"queues":["q"],"movers":["shovel named"]}}}`))
	for _, c := range []struct {
		vhost, name, source string
		waits               bool
	}{
		{"/", "s", "q", true}, {"/", "named", "p", true}, {"/", "s", "p", false}, {"v", "named", "p", false},
		{"v", "s", "q", true}, // an address without a path leads to "/", wherever the shovel is defined
	} {
		var d shovel.Definition
		d.Source.Queue, d.Source.URIs = &c.source, []parameter.URI{{IsLocal: true}}
		jobs := []bridge.Job{{Key: bridge.Key{VHost: c.vhost, Name: c.name}, Details: d}}
		meta.View(func(s *state.State) { protected.Read(s).HoldJobs(jobs) })
		if waits := jobs[0].HoldReason != ""; waits != c.waits {
			t.Errorf("%+v: it is held with %q", c, jobs[0].HoldReason)
		}
	}
}
