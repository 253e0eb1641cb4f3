package adopt

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// The keys of the first three bindings are as RabbitMQ 3.13.7 lists them.
var devicesOfRabbitMQ = map[string]string{
	"/api/exchanges/v": `[{"name":"amq.topic","type":"topic"}]`,
	"/api/queues/v": `[{"name":"mqtt-subscription-aqos0","durable":true}, {"name":"mqtt-subscription-aqos1","durable":true},
		{"name":"mqtt-subscription-liveqos0","durable":true,"exclusive":null,"type":"MQTT QoS 0"}]`,
	"/api/bindings/v": "[" + strings.Join([]string{
		listedSubscription("aqos0", "a.*", "a.%2A~SEQlrQ"), listedSubscription("aqos1", "a.*", "a.%2A~HHeKdw"),
		listedSubscription("aqos1", "z", "z~wJZQTA"), listedSubscription("aqos1", "far", "far~AAAAAA"),
		listedSubscription("liveqos0", "z", "z~wJZQTA"),
	}, ",") + "]",
}

func listedSubscription(queue, key, name string) string {
	return `{"source":"amq.topic","destination_type":"queue","destination":"mqtt-subscription-` + queue + `","routing_key":"` + key +
		`","arguments":{"x-binding-key":"` + key + `"},"properties_key":"` + name + `"}`
}

func subscriptionsOf(t *testing.T, of topology) (all []string) {
	for _, b := range of.Bindings {
		text, err := json.Marshal(b.Arguments)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, b.RoutingKey+" "+string(text))
	}
	return all
}

func TestOptionsOfSubscriptionsAreRead(t *testing.T) {
	theirs, err := listing(t, devicesOfRabbitMQ).topology(t.Context())
	want := []string{`a.* {}`, `a.* {"x-mqtt-retain-as-published":true,"x-mqtt-subscription-id":7}`, `z {}`, `far {}`}
	if got := subscriptionsOf(t, theirs); err != nil || !slices.Equal(got, want) || len(theirs.Queues) != 2 {
		t.Fatalf("%v: %d queues, and the subscriptions %q", err, len(theirs.Queues), got)
	}
	found := inventory{topology: theirs}.findings()
	if len(found) != 1 || !slices.Equal(found[0].about, []string{"far of mqtt-subscription-aqos1"}) {
		t.Errorf("the findings are %v", found)
	}
}

func TestNewSubscriptionsGoBackWithoutOptions(t *testing.T) {
	theirs, err := listing(t, devicesOfRabbitMQ).topology(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	kept := theirs.Bindings[1]
	fresh, member := kept, kept
	fresh.RoutingKey, member.RoutingKey, member.Arguments = "new", "$share", nil
	if err := json.Unmarshal([]byte(`{"x-mqtt-shared":"$share/g/a"}`), &member.Arguments); err != nil {
		t.Fatal(err)
	}
	ours := topology{Bindings: []binding{kept, fresh, member}}
	whole := subscriptionsOf(t, ours)
	if got := subscriptionsOf(t, ours.withPortableSubscriptions(theirs)); !slices.Equal(got, []string{whole[0], "new {}"}) {
		t.Errorf("RabbitMQ gets %q", got)
	}
	if got := subscriptionsOf(t, ours.withPortableSubscriptions(topology{})); !slices.Equal(got, whole) {
		t.Errorf("Warren gets %q", got)
	}
}

func TestWayBackAsksBeforeItLeavesMQTTBehind(t *testing.T) {
	session, group := queue{Name: "mqtt-subscription-aqos1"}, queue{Name: "mqtt-subscription-$share/g/a"}
	for about, e := range map[string]inventory{
		"":                  {snapshot: snapshot{queues: []queue{session}}},
		group.Name:          {snapshot: snapshot{queues: []queue{session, group}}},
		"amq.mqtt.sessions": {tables: []string{"amq.mqtt.sessions"}},
	} {
		e.back = true
		err := e.accepted(nil)
		if (err == nil) != (about == "") || err != nil && !strings.Contains(err.Error(), ": "+about+" (--accept mqtt)") {
			t.Errorf("with %q: %v", about, err)
		}
		if err := e.accepted([]string{"mqtt"}); err != nil {
			t.Error(err)
		}
	}
}
