package rights

import (
	"fmt"
	"sync/atomic"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/metadata/state"
)

func permit(m *brokertest.Metadata, configure, write, read string) {
	m.Must(&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "/", Configure: configure, Write: write, Read: read}})
}

func readQueue(name string) door.PermissionQuery {
	return door.PermissionQuery{Kind: door.KindQueue, VHost: "/", Permission: Read, Name: name}
}

func TestStoredPermissions(t *testing.T) {
	m := brokertest.NewMetadata(t)
	permit(m, "", `^amq\.default$`, "^r")
	m.Must(&state.AddVhost{Name: "other"})
	m.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: "guest", Vhost: "/", Exchange: "x", Write: "^{username}-{vhost}$"}})
	p := New(door.User{Name: "guest"}, nil, Metadata{View: m.View})
	for q, want := range map[door.PermissionQuery]bool{
		{Kind: door.KindVHost, VHost: "/"}:                                                      true,
		{Kind: door.KindVHost, VHost: "other"}:                                                  false,
		{Kind: door.KindQueue, VHost: "/", Permission: Read, Name: "r1"}:                        true,
		{Kind: door.KindQueue, VHost: "other", Permission: Read, Name: "r1"}:                    false,
		{Kind: door.KindQueue, VHost: "/", Permission: Write, Name: "r1"}:                       false,
		{Kind: door.KindQueue, VHost: "/", Permission: Configure, Name: "r1"}:                   false,
		{Kind: door.KindQueue, VHost: "/", Permission: "unknown", Name: "r1"}:                   false,
		{Kind: door.KindExchange, VHost: "/", Permission: Write, Name: ""}:                      true,
		{Kind: door.KindExchange, VHost: "/", Permission: Configure, Name: ""}:                  false,
		{Kind: door.KindTopic, VHost: "/", Permission: Write, Name: "x", RoutingKey: "guest-/"}: true,
		{Kind: door.KindTopic, VHost: "/", Permission: Write, Name: "x", RoutingKey: "ada-/"}:   false,
		{Kind: door.KindTopic, VHost: "/", Permission: Read, Name: "x", RoutingKey: "#"}:        false,
		{Kind: door.KindTopic, VHost: "/", Permission: Read, Name: "x", RoutingKey: ""}:         true,
		{Kind: door.KindTopic, VHost: "/", Permission: Read, Name: "y", RoutingKey: "#"}:        true,
	} {
		if err := p.Check(q); (err == nil) != want {
			t.Errorf("%+v: got %v, want allowed = %v", q, err, want)
		}
	}
}

func TestCachedAnswersFollowTheMetadataAndAreBounded(t *testing.T) {
	m := brokertest.NewMetadata(t)
	var version atomic.Uint64
	p := New(door.User{Name: "guest"}, nil, Metadata{View: m.View, Version: &version})
	for i := range 3 * maxAnswers {
		if err := p.Check(readQueue(fmt.Sprint(i))); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(p.stored.answers); n > maxAnswers {
		t.Errorf("%d answers are cached, want at most %d", n, maxAnswers)
	}
	permit(m, "", "", "")
	version.Add(1)
	if last := fmt.Sprint(3*maxAnswers - 1); p.Check(readQueue(last)) == nil {
		t.Error("a permission that was withdrawn still holds")
	}
}

func TestTags(t *testing.T) {
	for has, want := range map[string]string{
		"administrator": "[management policymaker monitoring administrator]", "monitoring": "[management monitoring]",
		"policymaker": "[management policymaker]", "management": "[management]", "impersonator": "[]", "Administrator": "[]",
	} {
		var got []Tag
		for _, need := range []Tag{Management, Policymaker, Monitoring, Administrator} {
			if need.GrantedBy([]string{has}) {
				got = append(got, need)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s includes %v, want %s", has, got, want)
		}
	}
}

func TestValuesInTopicPermissionsMatchOnlyThemselves(t *testing.T) {
	m := brokertest.NewMetadata(t)
	m.Must(&state.AddVhost{Name: "a.b"})
	const pattern = `^{username}\.{vhost}$`
	for _, tc := range []struct {
		user, permission, key string
		want                  bool
	}{
		{"ann.lee", Write, "ann.lee.a.b", true}, {"ann.lee", Read, "ann.lee.a.b", true},
		{"ann.lee", Write, "ann-lee.a.b", false}, {"ann.lee", Read, "ann.lee.a-b", false},
		{"#", Write, "#.a.b", true}, {"#", Read, "#.a.b", false},
	} {
		m.Must(&state.PutUser{User: state.User{Name: tc.user}})
		m.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: tc.user, Vhost: "a.b", Exchange: "x", Write: pattern, Read: pattern}})
		q := door.PermissionQuery{Kind: door.KindTopic, VHost: "a.b", Permission: tc.permission, Name: "x", RoutingKey: tc.key}
		if err := New(door.User{Name: tc.user}, nil, Metadata{View: m.View}).Check(q); (err == nil) != tc.want {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
