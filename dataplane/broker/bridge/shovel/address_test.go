package shovel

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// opened is a shovel as it is once both ends are open.
func opened(t *testing.T, value string) *shovel {
	t.Helper()
	settings, err := parameter.ParseShovel(value)
	if err != nil {
		t.Fatal(err)
	}
	s := &shovel{Config: Config{Cluster: "warren@here"}, Definition: Definition{settings, Dynamic}, key: bridge.Key{VHost: "/", Name: "s"}}
	s.from, s.to = &bridge.Connection{URI: settings.Source.URIs[0]}, &bridge.Connection{URI: settings.Destination.URIs[1]}
	s.properties, err = property.FromMap(bridge.Table(s.Properties))
	must.Succeed(t, err)
	return s
}

const ends = `"src-uri":"amqp://u:secret@old","dest-uri":["amqp://one","amqp://u:secret@two"]`

func delivery(t *testing.T, named door.Table) *amqpclient.Delivery {
	p, err := property.FromMap(named)
	must.Succeed(t, err)
	encoded, err := property.Append(nil, p)
	must.Succeed(t, err)
	return &amqpclient.Delivery{Content: amqpclient.Content{Exchange: "orders", RoutingKey: "eu.new", Properties: encoded}}
}

// A message keeps its exchange, its key and its properties as far as the shovel does not name others.
func TestAddress(t *testing.T) {
	d := delivery(t, door.Table{"content_type": "text/plain", "priority": uint8(3), "headers": door.Table{"a": "b"}})
	for _, c := range []struct{ more, exchange, key string }{
		{`"src-queue":"q"`, "orders", "eu.new"},
		{`"src-queue":"q","dest-queue":"there"`, "", "there"},
		{`"src-queue":"q","dest-exchange":"all"`, "all", "eu.new"},
		{`"src-queue":"q","dest-exchange":"all","dest-exchange-key":""`, "all", ""},
		{`"src-queue":"q","dest-exchange-key":"old"`, "orders", "old"},
	} {
		l := opened(t, "{"+ends+","+c.more+"}").address(d)
		if l.Exchange != c.exchange || l.RoutingKey != c.key || l.Drop || !bytes.Equal(l.Properties, d.Properties) {
			t.Errorf("%s: %+v", c.more, l)
		}
	}
	const replaced = `{"delivery_mode":2,"priority":0,"timestamp":7,"cluster_id":"c","headers":{"n":1}}`
	l := opened(t, "{"+ends+`,"src-queue":"q","dest-queue":"r","dest-publish-properties":`+replaced+"}").address(d)
	got, err := property.Decode(l.Properties)
	want := door.Table{
		"content_type": "text/plain", "delivery_mode": uint8(2), "priority": uint8(0), "timestamp": door.Timestamp(7), "cluster_id": "c",
		"headers": door.Table{"n": int64(1)},
	}
	if err != nil || !reflect.DeepEqual(got.ToMap(), want) {
		t.Errorf("with other properties: %v, %v\nwant %v", got.ToMap(), err, want)
	}
}

// The header x-shovelled names each shovel that a message went through, the last one first, and no password. The delivery's own headers stay.
func TestForwardHeaders(t *testing.T) {
	s := opened(t, "{"+ends+`,"src-queue":"q","dest-exchange":"all","dest-add-forward-headers":true,"dest-add-timestamp-header":true}`)
	d := delivery(t, door.Table{"headers": door.Table{"x-shovelled": []any{door.Table{"shovel-name": "first"}}}})
	before := bytes.Clone(d.Properties)
	h, err := property.HeadersOf(s.address(d).Properties)
	visits, _ := h["x-shovelled"].([]any)
	if err != nil || len(visits) != 2 || !bytes.Equal(d.Properties, before) {
		t.Fatalf("headers %v (%v), of the delivery %q", h, err, d.Properties)
	}
	visit := visits[0].(door.Table)
	for name, want := range map[string]string{
		"shovelled-by": "warren@here", "shovel-type": "dynamic", "shovel-name": "s", "shovel-vhost": "/", "src-queue": "q", "dest-exchange": "all",
		"src-uri": "amqp://old", "dest-uri": "amqp://two",
	} {
		if got, _ := visit[name].(string); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	if at, _ := h["x-shovelled-timestamp"].(int64); time.Since(time.Unix(at, 0)) > time.Minute {
		t.Errorf("x-shovelled-timestamp is %v", h["x-shovelled-timestamp"])
	}
}
