package declare

import (
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func queueGroupedBy(t *testing.T, by string) *state.Queue {
	definition, err := policy.Parse(`{"group-by":"`+by+`","group-mode":"ordered"}`, false)
	must.Succeed(t, err)
	return &state.Queue{Name: "jobs", Effective: definition}
}

func TestKeyOfAMessage(t *testing.T) {
	properties, err := property.Append(nil, property.List{
		Present: property.Headers | property.AppID | property.Type | property.CorrelationID | property.UserID,
		AppID:   "app", Type: "kind", CorrelationID: "request", UserID: "ada",
		Headers: field.Table{"text": "7", "number": int32(7), "bytes": []byte("7"), "void": nil},
	})
	must.Succeed(t, err)
	m := &message.Message{RoutingKey: "route", Properties: properties}
	for by, want := range map[string]string{
		"header:text": "7", "header:number": "7", "header:bytes": "7", "header:void": "", "header:misspelt": "", "routing-key": "route",
		"group-id": "app", "property:group-id": "app", "property:app_id": "app", "property:type": "kind",
		"property:correlation_id": "request", "property:user_id": "ada",
	} {
		groups := SettingsOf(queueGroupedBy(t, by), nil).Groups
		if got := groups.Key.Of(m); got != want || !groups.Ordered || groups.Key.Of(&message.Message{}) != "" {
			t.Errorf("by %s, the key is %q, and ordered is %t", by, got, groups.Ordered)
		}
	}
}

func TestGroupsThatCannotApplyAreReported(t *testing.T) {
	priorities, err := field.AppendTable(nil, door.Table{"x-max-priority": int32(5)})
	must.Succeed(t, err)
	for name, change := range map[string]func(*state.Queue){
		"a priority queue": func(q *state.Queue) { q.Arguments = priorities },
		"a stream":         func(q *state.Queue) { q.Type = state.Stream },
		"a queue of MQTT":  func(q *state.Queue) { q.Name = state.FanOutPrefix + "x" },
	} {
		q := queueGroupedBy(t, "routing-key")
		change(q)
		if notes := SettingsWithoutEffect(q); SettingsFromRecord(q).Groups.Key != nil || len(notes) != 1 || notes[0].Argument != policy.GroupBy {
			t.Errorf("%s has groups, or the notes %v", name, notes)
		}
	}
}

func TestArgumentForGroupsIsReported(t *testing.T) {
	args, err := field.AppendTable(nil, door.Table{"x-group-by": "routing-key"})
	must.Succeed(t, err)
	if notes := SettingsWithoutEffect(&state.Queue{Name: "jobs", Arguments: args}); len(notes) != 1 || notes[0].Argument != "x-group-by" {
		t.Errorf("the notes are %v", notes)
	}
}

func TestWhichHeaderDominates(t *testing.T) {
	sample := func(tenants ...string) (all [][]byte) {
		for _, tenant := range tenants {
			encoded, err := property.Append(nil, property.List{Present: property.Headers, Headers: field.Table{"lang": "py", "tenant": tenant}})
			must.Succeed(t, err)
			all = append(all, encoded)
		}
		return all
	}
	if got := DominantHeader(sample("a", "a", "a", "a", "b")); got == nil || *got != (info.DominantHeader{Header: "tenant", Value: "a", Messages: 4, Sampled: 5}) {
		t.Errorf("a flood gives %+v", got)
	}
	for _, tenants := range [][]string{{}, {"a", "a", "a"}, {"a", "a", "b"}} {
		if got := DominantHeader(sample(tenants...)); got != nil {
			t.Errorf("%v gives %+v", tenants, got)
		}
	}
}
