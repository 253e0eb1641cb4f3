package state

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"warren/metadata/policy"
)

// The figures are those of docs/reference/limits.md.
func TestSizesAtTheirLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		most    int
		command func(text string) Command
	}{
		"vhost":              {1024, func(s string) Command { return &AddVhost{Name: s} }},
		"user":               {1024, func(s string) Command { return &PutUser{User: User{Name: s}} }},
		"policy":             {1024, func(s string) Command { return &SetPolicy{Policy: Policy{Name: s}} }},
		"parameter":          {1024, func(s string) Command { return &SetParameter{Name: s, Value: "1"} }},
		"cluster":            {1024, func(s string) Command { return &SetGlobalParameter{Name: ClusterNameParameter, Text: s} }},
		"tag":                {1024, func(s string) Command { return &SetUserTags{Tags: []string{s}} }},
		"tags of a user":     {256, func(s string) Command { return &SetUserTags{Tags: slices.Repeat([]string{"t"}, len(s))} }},
		"tags of a vhost":    {256, func(s string) Command { return &PutVhost{Tags: slices.Repeat([]string{"t"}, len(s))} }},
		"description":        {64 << 10, func(s string) Command { return &PutVhost{Description: s} }},
		"hash of a new user": {64 << 10, func(s string) Command { return &PutUser{User: User{PasswordHash: []byte(s)}} }},
		"changed hash":       {64 << 10, func(s string) Command { return &SetUserPassword{PasswordHash: []byte(s)} }},
		"policy pattern":     {32 << 10, func(s string) Command { return &SetPolicy{Policy: Policy{Pattern: s}} }},
		"dead letter key": {255, func(s string) Command {
			return &SetPolicy{Policy: Policy{Definition: policy.Definition{{Key: "dead-letter-routing-key", Value: `"` + s + `"`}}}}
		}},
		"permission":         {32 << 10, func(s string) Command { return &SetPermission{Permission: Permission{Read: s}} }},
		"topic permission":   {32 << 10, func(s string) Command { return &SetTopicPermission{Permission: TopicPermission{Write: s}} }},
		"routing key":        {255, func(s string) Command { return &Bind{Binding: Binding{RoutingKey: s}} }},
		"queue arguments":    {128 << 10, func(s string) Command { return &DeclareQueue{Arguments: []byte(s)} }},
		"exchange arguments": {128 << 10, func(s string) Command { return &DeclareExchange{Arguments: []byte(s)} }},
		"binding arguments":  {128 << 10, func(s string) Command { return &Bind{Binding: Binding{Arguments: []byte(s)}} }},
		"parameter's value":  {1<<20 - 2, func(s string) Command { return &SetParameter{Value: `"` + s + `"`} }},
	} {
		text := strings.Repeat("x", tc.most+1)
		if err := CheckSizes(tc.command(text[1:])); err != nil {
			t.Errorf("%s of %d: %.200v", name, tc.most, err)
		}
		if err := CheckSizes(tc.command(text)); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "which is the limit") {
			t.Errorf("%s of %d: got %.200v, want a refusal with the limit", name, tc.most+1, err)
		}
	}
}

// What an earlier release has stored stays usable: the log is replayed without a look at the limits.
func TestApplyKnowsNoSizes(t *testing.T) {
	m, name := newMachine(t, "a"), strings.Repeat("v", 2000)
	m.ok(&AddVhost{Name: name})
	m.ok(&DeclareQueue{Vhost: name, Name: "q", Node: "a"})
	if _, ok := m.s.Queue(name, "q"); !ok {
		t.Error("the queue is missing")
	}
}
