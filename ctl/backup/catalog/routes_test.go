package catalog

import (
	"testing"

	"warren/ctl/admin"
)

func TestDelayedExchangeStandsInOnlyIfItRoutesAlike(t *testing.T) {
	with := func(arguments string) []Object {
		objects, lost, err := FromDefinitions([]admin.Definition{
			{Section: admin.SectionVHosts, JSON: `{"name":"/"}`},
			{Section: admin.SectionExchanges, JSON: `{"vhost":"/","name":"x","type":"x-delayed-message","durable":true,"arguments":` + arguments + `}`},
		}, "cluster")
		if err != nil || len(lost) > 0 {
			t.Fatal(lost, err)
		}
		return objects
	}
	for arguments, want := range map[string]int{`{"x-delayed-type":"direct"}`: 1, `{"x-delayed-type":"topic","other":1}`: 0} {
		if gaps := RoutingGaps(with(`{"x-delayed-type":"topic"}`), with(arguments)); len(gaps) != want {
			t.Errorf("%s leaves %d gaps", arguments, len(gaps))
		}
	}
}
