package adopt

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"warren/metadata/base/must"
)

func TestWhatAReleaseImpliesIsNamed(t *testing.T) {
	var e inventory
	must.Succeed(t, json.Unmarshal([]byte(`[
		{"name":"plain","type":"quorum"},
		{"name":"endless","type":"quorum","arguments":{"x-delivery-limit":-1,"x-single-active-consumer":true}},
		{"name":"ruled","type":"quorum","arguments":{"x-expires":5},"effective_policy_definition":{"delivery-limit":9,"expires":6}},
		{"name":"placed","type":"classic","effective_policy_definition":{"queue-leader-locator":"balanced"}},
		{"name":"retry","type":"classic","arguments":{"x-dead-letter-exchange":""}}]`), &e.queues))
	e.links = []link{{"shovel", "out", []byte(`{"dest-protocol":"amqp10"}`)}, {"shovel", "usual", []byte(`{}`)}}
	for version, want := range map[release]string{
		"3.13.7": "[[out]] [0 0 9]",
		"4.2.5":  "[[plain] [endless plain ruled] [ruled] [placed] [retry]] [20 0 9]",
	} {
		e.release = version
		var named [][]string
		e.releaseFindings(func(_, _ string, about []string) { named = append(named, slices.Sorted(slices.Values(about))) })
		limits := filterMap(e.queues, func(q queue) (int, bool) { n, _ := version.deliveryLimit(q); return n, q.Type == quorum })
		if got := fmt.Sprint(named, limits); got != want {
			t.Errorf("%s: the findings and limits are %s, want %s", version, got, want)
		}
	}
}
