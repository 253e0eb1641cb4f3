package shovel

import (
	"reflect"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
)

// opened is a shovel as it is once both ends are open.
func opened(t *testing.T, value string) *shovel {
	t.Helper()
	settings, err := parameter.ParseShovel(value)
	if err != nil {
		t.Fatal(err)
	}
	s := &shovel{Config: Config{Cluster: "warren@here"}, Shovel: settings, key: bridge.Key{VHost: "/", Name: "s"}}
	s.from, s.to = &bridge.Connection{URI: settings.Source.URIs[0]}, &bridge.Connection{URI: settings.Destination.URIs[1]}
	s.forward = s.entry()
	return s
}

const ends = `"src-uri":"amqp://u:secret@old","dest-uri":["amqp://one","amqp://u:secret@two"]`

// A message keeps its exchange, its key and its properties as far as the shovel does not name others.
func TestAddress(t *testing.T) {
	d := &amqp.Delivery{Exchange: "orders", RoutingKey: "eu.new", Body: []byte("x"), ContentType: "text/plain", Priority: 3, Headers: amqp.Table{"a": "b"}}
	for _, c := range []struct{ more, exchange, key string }{
		{`"src-queue":"q"`, "orders", "eu.new"},
		{`"src-queue":"q","dest-queue":"there"`, "", "there"},
		{`"src-queue":"q","dest-exchange":"all"`, "all", "eu.new"},
		{`"src-queue":"q","dest-exchange":"all","dest-exchange-key":""`, "all", ""},
	} {
		l := opened(t, "{"+ends+","+c.more+"}").address(d)
		if l.Exchange != c.exchange || l.Key != c.key || l.Drop || !reflect.DeepEqual(l.Publishing, bridge.Copy(d)) {
			t.Errorf("%s: to exchange %q with key %q: %+v", c.more, l.Exchange, l.Key, l.Publishing)
		}
	}
	l := opened(t, "{"+ends+`,"src-queue":"q","dest-queue":"r","dest-publish-properties":{"delivery_mode":2,"priority":5,"timestamp":7,"app_id":"mover","headers":{"n":1}}}`).address(d)
	want := bridge.Copy(d)
	want.DeliveryMode, want.Priority, want.Timestamp, want.AppId, want.Headers = 2, 5, time.Unix(7, 0), "mover", amqp.Table{"n": int64(1)}
	if !reflect.DeepEqual(l.Publishing, want) {
		t.Errorf("with other properties: %+v\nwant %+v", l.Publishing, want)
	}
}

// The header x-shovelled names each shovel that a message went through, the last one first, and no password. The delivery's own headers stay.
func TestForwardHeaders(t *testing.T) {
	s := opened(t, "{"+ends+`,"src-queue":"q","dest-exchange":"all","dest-add-forward-headers":true,"dest-add-timestamp-header":true}`)
	d := &amqp.Delivery{Headers: amqp.Table{"x-shovelled": []any{amqp.Table{"shovel-name": "first"}}}}
	h := s.address(d).Headers
	visits, _ := h["x-shovelled"].([]any)
	if len(visits) != 2 || len(d.Headers) != 1 || len(d.Headers["x-shovelled"].([]any)) != 1 {
		t.Fatalf("headers %v, of the delivery %v", h, d.Headers)
	}
	visit := visits[0].(amqp.Table)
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
