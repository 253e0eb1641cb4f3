//go:build ci

package broker

import (
	"maps"
	"slices"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestEveryProtocolMeetsTheRules(t *testing.T) {
	if have := slices.Sorted(maps.Keys(speakers)); !slices.Equal(have, slices.Sorted(slices.Values(info.ProtocolLabels()))) {
		t.Fatalf("the rules are tried with %v, and the protocols are %v", have, info.ProtocolLabels())
	}
	keyFile := writeTokenKey(t)
	for _, rule := range rules {
		for _, protocol := range info.ProtocolLabels() {
			t.Run(rule.name+"/"+protocol, func(t *testing.T) {
				inCluster(t, 1, allPorts+strings.ReplaceAll(rule.conf, "KEYFILE", keyFile), func(t *testing.T, n []*member) {
					r := ruleTest{T: t, member: n[0], protocol: protocol}
					r.do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}})
					r.permit(".*", ".*", ".*")
					r.q = r.provide("q", rabbit.Table{})
					rule.test(r)
				})
			})
		}
	}
}
