package command

import (
	"testing"

	"warren/ctl/admin"
)

func TestStartHeldSelectsAllOnlyOnRequest(t *testing.T) {
	all, inV := map[string]bool{"all": true}, map[string]string{"vhost": "v"}
	for name, c := range map[string]struct {
		call call
		want *admin.ObjectName // nil: refused
	}{
		"a name":           {call{vhost: "/", args: []string{"s"}}, &admin.ObjectName{VHost: "/", Name: "s"}},
		"all":              {call{vhost: "/", set: all}, &admin.ObjectName{}},
		"all of a vhost":   {call{vhost: "v", text: inV, set: all}, &admin.ObjectName{VHost: "v"}},
		"nothing":          {call{vhost: "/"}, nil},
		"a name and all":   {call{vhost: "/", args: []string{"s"}, set: all}, nil},
		"an empty name":    {call{vhost: "/", args: []string{""}}, nil},
		"an empty --vhost": {call{text: map[string]string{"vhost": ""}, set: all}, nil},
	} {
		got, err := heldSelection(&c.call)
		if (err != nil) != (c.want == nil) || (err == nil && got != *c.want) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}
