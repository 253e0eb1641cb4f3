package selection

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
)

// numbered has the messages 1 to 9. The odd ones are dead letters.
type numbered struct{}

func (numbered) Release()                        {}
func (numbered) Next(from uint64) (uint64, bool) { return max(from, 1), from <= 9 }

func (numbered) GetWithin(uint64, int64) (backingqueue.Entry, int64, bool, error) {
	return backingqueue.Entry{}, 7, true, nil
}

func (numbered) Get(seq uint64) (backingqueue.Entry, bool, error) {
	headers := field.Table{"third": int32(seq % 3), "BCC": []any{"secret"}, "x-death": "forged", "price": field.Decimal{Scale: 2, Value: uint32(1995 + seq)}}
	if seq%2 == 1 {
		headers["x-death"] = []any{field.Table{"queue": "orders", "reason": "expired"}, field.Table{"queue": "earlier", "reason": "rejected"}}
	}
	properties, err := property.Append(nil, property.List{
		Present: property.Headers | property.MessageID | property.CorrelationID, Headers: headers,
		MessageID: fmt.Sprint("m", seq), CorrelationID: fmt.Sprint("c", seq),
	})
	m := message.Message{RoutingKey: fmt.Sprint("k", seq), Properties: properties, Body: fmt.Append(nil, "order ", seq)}
	return backingqueue.Entry{Seq: seq, Message: m}, true, err
}

func selecting(conditions string) (s Selection, err error) {
	for _, condition := range strings.Fields(conditions) {
		if name, value, _ := strings.Cut(condition, ":"); err == nil {
			err = s.Set(name, value)
		}
	}
	return s, err
}

func TestConditions(t *testing.T) {
	c := Copy{
		Cursor: numbered{}, EpochOf: func(seq uint64) uint64 { return 1 + seq/8 }, // a later master has given 8 and 9
		Arrivals: ages.Table{{Arrival: ages.Arrival{To: 10_000}}}.Add(3, 50_000).Add(6, 90_000),
	}
	for conditions, want := range map[string]string{
		"": "1234567", "limit:2 after:3": "45", "before:3": "12", "id:7-1-5 id:7-1-2 id:7-1-2": "25", "id:6-1-2 id:7-2-2 id:7-1-10": "",
		"message_id:m4": "4", "message_id:": "", "correlation_id:c5": "5", "routing_key:k6": "6", "body:3": "3",
		"header:third=0": "36", "header:absent=": "", `header:BCC=["secret"]`: "", "header:third=0 reason:expired": "3",
		"header:price=19.99": "4", "source:orders": "1357", "source:earlier": "", "reason:rejected": "", "source:": "246",
		"older_than:49s": "12345", "older_than:50s": "12", "older_than:1d": "", "newer_than:11s": "67", "newer_than:1d12h": "34567",
	} {
		s, err := selecting(conditions)
		if err != nil {
			t.Fatal(err)
		}
		found, err := c.Scan(&Step{Queue: 7, Select: s, Detail: Positions, Horizon: SearchBound{End: 10, Epoch: 1, Time: 100_000}})
		got := ""
		for _, hit := range found.Hits {
			got += fmt.Sprint(hit.Seq)
		}
		if got != want || err != nil {
			t.Errorf("%q selects %q, want %q; %v", conditions, got, want, err)
		}
	}
}

func TestNoFaultyConditionMeansAll(t *testing.T) {
	for _, conditions := range []string{
		"id:", "id:1-2", "id:1-2-3x", "body:", "header:", "header:name", "limit:0", "limit:-1", "older_than:", "older_than:0s", "older_than:7",
		"older_than:1d-23h", "older_than:999999d", "reason:expried", "source:a source:b", "header:a=1 header:a=2", "colour:red",
	} {
		if s, err := selecting(conditions); err == nil {
			t.Errorf("%q is taken as %+v", conditions, s)
		}
	}
}

func TestGroupsAndCausesAreBounded(t *testing.T) {
	var tally Tally
	var task Task
	for i := range MaxGroups + 5 {
		tally.Add(Group{Values: Values{fmt.Sprint(i)}, Messages: 1})
		task.AddCause(1, fmt.Sprint(i))
	}
	if len(tally.Groups) != MaxGroups || tally.Others != 5 || task.Causes[mostCauses].Messages != tally.Messages-mostCauses {
		t.Errorf("%d groups and %d others; causes %v", len(tally.Groups), tally.Others, task.Causes)
	}
}

func TestNoCausesAreAnEmptyList(t *testing.T) {
	if text, err := json.Marshal([]Task{{Done: 3}}); err != nil || !strings.Contains(string(text), `"done":3,`) || !strings.Contains(string(text), `"causes":[]`) {
		t.Errorf("the tasks are %s; %v", text, err)
	}
}
