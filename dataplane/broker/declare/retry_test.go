package declare

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestRetryOfArgumentsAndPolicies(t *testing.T) {
	parse := func(keys string, operator bool) policy.Definition {
		d, err := policy.Parse("{"+strings.ReplaceAll(keys, "~", "delayed-retry-")+"}", operator)
		if err != nil && keys != "" {
			t.Fatal(err)
		}
		return d
	}
	own := door.Table{retryType: "failed", "x-delayed-retry-min": int32(5), deliveryLimitKey: int32(2)}
	const all = `"~type":"all","~min":10,"~max":90`
	for _, c := range []struct {
		name                 string
		args                 door.Table
		user, operator, want string
	}{
		{"arguments", own, "", "", "true false 5 5 0 limit 2 []"},
		{"both", own, all + `,"~multiplier":1.5`, "", "true true 5 90 1.5 limit 2 []"},
		{"operator", nil, all, `"~type":"returned","~min":20,"~max":70`, "false true 20 70 0 limit 0 []"},
		{"disabled", own, "", `"~type":"disabled"`, "false false 0 0 0 limit 2 []"},
		{"dormant limit", door.Table{deliveryLimitKey: int32(2)}, all, "", "true true 10 90 0 limit 0 []"},
		{state.SessionPrefix + "a", nil, all, "", "false false 0 0 0 limit 0 []"},
		{"no type", nil, `"~min":10`, "", "it needs delayed-retry-type"},
		{"no time", nil, "", `"~type":"all"`, "it needs delayed-retry-min"},
		{"no growth", own, `"~multiplier":2`, "", "it needs a delayed-retry-max"},
		{"unchecked", door.Table{retryType: []any{}}, "", "", "0 0 0 limit 0 [{x-delayed-retry-type it must be"},
	} {
		q := &state.Queue{Name: c.name, Effective: policy.Merge(parse(c.user, false), parse(c.operator, true))}
		r, notes := retryOf(q, c.args)
		limit := SettingsOf(q, c.args).DeliveryLimit.Value
		if got := fmt.Sprintln(r.Failed, r.Returned, r.Min, r.Max, r.Multiplier, "limit", limit, notes); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRetryArgumentsAreChecked(t *testing.T) {
	for want, args := range map[string]door.Table{
		`must be "all", "failed"`:            {retryType: "yes"},
		"needs x-delayed-retry-min":          {retryType: "all"},
		"milliseconds from 1 to":             {"x-delayed-retry-min": "1000"},
		"at least x-delayed-retry-min":       {"x-delayed-retry-min": int32(9), "x-delayed-retry-max": int32(8)},
		"a number from 1 to 1000":            {"x-delayed-retry-multiplier": math.NaN()},
		"of queue type rabbit_classic_queue": {deliveryLimitKey: int32(1)},
		"<nil>":                              {deliveryLimitKey: int32(1), retryType: "disabled"},
	} {
		err := checkQueue("/", door.QueueDeclare{Name: "q", Arguments: args}, TypeSettings{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: got %v, want %s", args, err, want)
		}
	}
}
