package management

import (
	"fmt"
	"maps"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
)

// withChannel runs f on an AMQP channel of the user's own, so that permissions, limits and refusals are those of any client.
func (r *request) withChannel(f func(*amqp.Channel) error) error {
	login := r.principal.User()
	login.Home = r.home
	nc, err := r.api.node.Dial(login)
	if err != nil {
		return err
	}
	deadline, _ := r.Context().Deadline()
	conn, err := amqp.Open(nc, amqp.Config{
		SASL: []amqp.Authentication{&amqp.ExternalAuth{}}, Vhost: r.path["vhost"], Heartbeat: time.Hour,
		Properties: amqp.Table{"connection_name": "HTTP API", "product": "Warren"},
	})
	if err != nil {
		return fmt.Errorf("open a connection to vhost %s for user %s: %w", r.path["vhost"], r.user.Name, err)
	}
	// A request that never ends would keep the connection.
	limit := time.AfterFunc(time.Until(deadline), func() { _ = nc.Close() })
	defer limit.Stop()
	defer conn.Close() // what was asked for is answered
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	err = f(ch)
	// The client library has no type for it.
	if err != nil && strings.HasPrefix(err.Error(), "amqp: shortstr") {
		return badRequest("a name, routing key or property has more than 255 bytes")
	}
	return err
}

// plainTable returns a table of the AMQP client with values that have a form in JSON.
func plainTable(t amqp.Table) map[string]any {
	out := maps.Clone(map[string]any(t))
	for name, v := range out {
		out[name] = plainField(v)
	}
	return out
}

func plainField(v any) any {
	switch v := v.(type) {
	case amqp.Table:
		return plainTable(v)
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = plainField(e)
		}
		return out
	case []byte:
		return string(v)
	case time.Time:
		return v.Unix()
	case float32:
		return info.JSONNumber(v)
	case float64:
		return info.JSONNumber(v)
	case amqp.Decimal:
		return fmt.Sprint(v)
	}
	return v
}
