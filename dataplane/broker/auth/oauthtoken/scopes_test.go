package oauthtoken

import (
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/metadata/base/must"
)

func TestVariablesInTopicScopes(t *testing.T) {
	token, err := tokenFromClaims(&config.OAuth2{}, map[string]any{
		"exp": float64(time.Now().Unix() + 60), "sub": "ada", "team": "a*", "level": 3.0,
		"scope": "write:*/x-{vhost}/user.{sub}.* write:*/teams/{team} write:*/other/{level}.{missing} configure:*/q-{sub}",
	}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	topic := func(exchange, key string) door.PermissionQuery {
		return door.PermissionQuery{Kind: door.KindTopic, VHost: "v", Permission: "write", Name: exchange, RoutingKey: key}
	}
	for q, want := range map[door.PermissionQuery]bool{
		topic("x-v", "user.ada.note"): true, topic("x-v", "user.bob.note"): false, topic("x-v", "user.{sub}.note"): false,
		topic("x-w", "user.ada.note"): false, topic("teams", "a*"): true, topic("teams", "ab"): false, topic("other", "level.missing"): true,
		{Kind: door.KindQueue, VHost: "v", Permission: "configure", Name: "q-ada"}: false, // RabbitMQ 3.13 has variables for topics only
	} {
		if got := token.Allows(q); got != want {
			t.Errorf("%+v: got %v, want %v", q, got, want)
		}
	}
}

func TestClaimIsNoWildcardInABindingKey(t *testing.T) {
	s, _ := parseScope("read:*/x/user.{sub}")
	for sub, want := range map[string]bool{"ada": true, "#": false, "*": false} {
		q := door.PermissionQuery{Kind: door.KindTopic, VHost: "v", Permission: "read", Name: "x", RoutingKey: "user." + sub}
		if got := s.allows(q, map[string]string{"sub": sub}); got != want {
			t.Errorf("%s may bind with %s: %t", sub, q.RoutingKey, got)
		}
	}
}

func TestScopesOfADelayedExchange(t *testing.T) {
	for scopes, want := range map[string]bool{
		"write:*/x": true, "write:*/x write:*/y/b": true, "write:*/x/a": true, "write:*/x/b": false, "write:*/x write:*/x/b": false, "read:*/x": false,
	} {
		token := must.Value(tokenFromClaims(&config.OAuth2{}, map[string]any{"exp": float64(time.Now().Unix() + 60), "scope": scopes}, time.Now()))(t)
		q := door.PermissionQuery{Kind: door.KindTopic, VHost: "v", Permission: "write", Name: "x", RoutingKey: "a", Delayed: true}
		if got := token.Allows(q); got != want {
			t.Errorf("%s allows the key a: %t", scopes, got)
		}
	}
}
