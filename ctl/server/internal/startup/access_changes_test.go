package startup

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/state"
)

func TestChangesOfLoginsAreNamedUntilTheUpgradeEnds(t *testing.T) {
	const tokens = "auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = mq\nauth_oauth2.issuer = https://sso\n"
	const trusting = tokens + "warren.oauth2.additional_issuers = urn:a\n"
	const directory = "auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\nauth_ldap.servers.1 = a\n"
	for text, remedy := range map[string]string{
		"": "", trusting: "", directory: "",
		tokens: "warren.oauth2.additional_issuers = NAME",
		directory + "auth_ldap.dn_lookup_attribute = uid\nauth_ldap.dn_lookup_base = dc=a":                "auth_ldap.dn_lookup_attribute = none",
		directory + `auth_ldap.queries.topic_access = {match, "${routing_key}", "^logs"}`:                 "",
		directory + `auth_ldap.queries.topic_access = {'not', {match, "${routing_key}", "^${username}"}}`: "in place of the variable",
		trusting + "management.oauth_enabled = true\nmanagement.oauth_client_id = c":                      "endpoint_params.resource = mq",
	} {
		cfg, _, err := config.Parse("f", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		var before, after strings.Builder
		warnOfAccessChanges(slog.New(slog.NewTextHandler(&before, nil)), cfg, nil)
		brokertest.NewMetadata(t).View(func(s *state.State) { warnOfAccessChanges(slog.New(slog.NewTextHandler(&after, nil)), cfg, s) })
		if (before.Len() == 0) != (remedy == "") || !strings.Contains(before.String(), remedy) || after.Len() > 0 {
			t.Errorf("%q\nbefore the upgrade: %s\nafter it: %s", text, &before, &after)
		}
	}
}

func TestStoredObjectsThatMeetStricterRules(t *testing.T) {
	m, cfg := brokertest.NewMetadata(t), config.Default()
	expect := func(parameters, topics int) {
		t.Helper()
		m.View(func(s *state.State) {
			if got, ofTopics := changesOfParameters(cfg, s), changesOfTopics(s); len(got) != parameters || len(ofTopics) != topics {
				t.Errorf("got %v and %v, want %d and %d", got, ofTopics, parameters, topics)
			}
		})
	}
	for name, uri := range map[string]string{"borrows": "amqp://localhost", "own": "amqp://app:secret@localhost"} {
		m.Must(&state.SetParameter{Vhost: "/", Component: "federation-upstream", Name: name, Value: `{"uri":"` + uri + `"}`})
	}
	expect(0, 0)
	m.Must(&state.PutUser{User: state.User{Name: "app", Tags: []string{"policymaker"}}})
	m.Must(&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/"}})
	expect(1, 0)
	delayed, err := declare.Exchange("/", door.ExchangeDeclare{Name: "later", Type: "x-delayed-message", Arguments: door.Table{"x-delayed-type": "topic"}}, false)
	if err != nil {
		t.Fatal(err)
	}
	m.Must(delayed)
	for _, name := range []string{"later", "amq.topic"} {
		m.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: "app", Vhost: "/", Exchange: name}})
	}
	expect(1, 1)
}

func TestStoredUsersLimitsAndVariablesThatMeetStricterRules(t *testing.T) {
	m, cfg := brokertest.NewMetadata(t), config.Default()
	expect := func(want ...string) {
		t.Helper()
		m.View(func(s *state.State) {
			wantChanges(t, slices.Concat(changesOfUsers(s), changesOfLimits(cfg, s), changesOfVariables(s)), want...)
		})
	}
	m.Must(&state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitQueues, Value: 5}}})
	for name, pattern := range map[string]string{"ann": "^{username}$", "ann.lee": "^logs$"} {
		m.Must(&state.PutUser{User: state.User{Name: name}})
		m.Must(&state.SetPermission{Permission: state.Permission{User: name, Vhost: "/"}})
		m.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: name, Vhost: "/", Exchange: "amq.topic", Write: pattern}})
	}
	expect()
	m.Must(&state.PutUser{User: state.User{Name: "ann", Tags: []string{"policymaker", "protected"}}})
	m.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: "ann.lee", Vhost: "/", Exchange: "amq.topic", Read: "^{username}$"}})
	expect("user 'ann', who has the tag protected", "limits of vhost '/'", "{username} matches only the text 'ann.lee'")
}
