package accounts

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

func TestServiceIsAskedAboutEachDevice(t *testing.T) {
	var askedService []string
	c := withService(t, time.Hour, func(r *http.Request) string {
		askedService = append(askedService, r.URL.RequestURI())
		return "allow"
	})
	for _, id := range []string{"one", "two", "one"} {
		a := c.LogInFrom(t.Context(), "u", "p", Device{ClientID: id, VHost: "v"})
		for _, kind := range []string{door.KindVHost, door.KindQueue, door.KindTopic} {
			a.Rights.Allows(door.PermissionQuery{Kind: kind, VHost: "v", ClientID: id})
		}
	}
	c.LogInFrom(t.Context(), "u", "p", Device{ClientID: "one", VHost: "w"})
	c.LogIn(t.Context(), "u", "p")
	var want []string
	for _, id := range []string{"one", "two"} {
		want = append(want, "/user?client_id="+id+"&password=p&username=u&vhost=v",
			"/vhost?client_id="+id+"&ip=&tags=&username=u&vhost=v",
			"/resource?client_id="+id+"&name=&permission=&resource=queue&tags=&username=u&vhost=v",
			"/topic?name=&permission=&resource=topic&routing_key=&tags=&username=u&variable_map.client_id="+id+
				"&variable_map.username=u&variable_map.vhost=v&vhost=v")
	}
	want = append(want, "/user?client_id=one&password=p&username=u&vhost=w", "/user?password=p&username=u")
	if !slices.Equal(askedService, want) {
		t.Errorf("the service was asked\n%q, want\n%q", askedService, want)
	}
}

func TestDirectoryQueriesSeeTheClientIdentifier(t *testing.T) {
	match := func(text, pattern string) config.LDAPQuery {
		return config.LDAPQuery{Kind: config.QueryMatch, Parts: []config.LDAPQuery{
			{Kind: config.QueryString, Texts: []string{text}}, {Kind: config.QueryString, Texts: []string{pattern}},
		}}
	}
	d := &directory{cfg: config.LDAP{
		ResourceQuery: match("${name}", "^${client_id}$"), TopicQuery: match("${routing_key}", "^${variable_map.client_id}$"),
	}}
	for _, kind := range []string{door.KindQueue, door.KindTopic} {
		for id, want := range map[string]bool{"a.b": true, "other": false, ".*": false} {
			q := door.PermissionQuery{Kind: kind, Name: "a.b", RoutingKey: "a.b", ClientID: id}
			if got, err := d.decider(directoryUser{name: "u"})(t.Context(), q); got != want || err != nil {
				t.Errorf("%s, client %q: %v, %v", kind, id, got, err)
			}
		}
	}
	wildcard := door.PermissionQuery{Kind: door.KindTopic, Permission: "read", RoutingKey: "#", ClientID: "#"}
	if got, err := d.decider(directoryUser{name: "u"})(t.Context(), wildcard); got || err != nil {
		t.Errorf("the client # may read all topics: %v, %v", got, err)
	}
}
