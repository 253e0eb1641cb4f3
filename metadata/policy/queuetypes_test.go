package policy

import (
	"slices"
	"strings"
	"testing"
)

// The table is that of docs/applications/queues.md.
func TestKeysForWhichAPolicyIsPassedOver(t *testing.T) {
	for keys, foreignTo := range map[string][]ApplyTo{
		"ha-mode ha-params ha-sync-mode ha-promote-on-failure ha-promote-on-shutdown":          {ApplyToQuorum, ApplyToStreams},
		"queue-mode queue-master-locator":                                                      {ApplyToQuorum, ApplyToStreams},
		"delivery-limit dead-letter-strategy target-group-size":                                {ApplyToClassic, ApplyToStreams},
		"max-in-memory-length max-in-memory-bytes":                                             {ApplyToClassic, ApplyToStreams},
		"queue-leader-locator":                                                                 {ApplyToClassic},
		"max-age initial-cluster-size stream-max-segment-size-bytes":                           {ApplyToClassic, ApplyToQuorum},
		"expires message-ttl dead-letter-exchange dead-letter-routing-key overflow max-length": {ApplyToStreams},
		"max-length-bytes": nil,
	} {
		for key := range strings.FieldsSeq(keys) {
			for _, kind := range []ApplyTo{ApplyToClassic, ApplyToQuorum, ApplyToStreams} {
				got, want := Definition{{Key: key}}.ForeignKey(kind) == key, slices.Contains(foreignTo, kind)
				if got != want {
					t.Errorf("a policy with %s is passed over for %s: %t, want %t", key, kind, got, want)
				}
			}
		}
	}
}

func TestRefusalOfApplyToNamesEveryValue(t *testing.T) {
	refusal := Check("", "cats").Error()
	for _, value := range []ApplyTo{ApplyToAll, ApplyToQueues, ApplyToExchanges, ApplyToClassic, ApplyToQuorum, ApplyToStreams} {
		if err := Check("", value); err != nil || !strings.Contains(refusal, "'"+string(value)+"'") {
			t.Errorf("%s: %v; the refusal is %q", value, err, refusal)
		}
	}
}
