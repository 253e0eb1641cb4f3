package management

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
)

// closeTimeout is how long a request waits for its AMQP connection to close.
const closeTimeout = 10 * time.Second

// withChannel runs f on an AMQP channel that it opens as the request's user, so that the same permissions, limits and errors apply as for
// any client.
func (r *request) withChannel(f func(*amqpclient.Channel) error) error {
	return r.withChannelAs(door.Table{}, f)
}

// withChannelAs is withChannel with further client properties for the connection.
func (r *request) withChannelAs(properties door.Table, f func(*amqpclient.Channel) error) error {
	if err := r.checkEntry(r.path["vhost"]); err != nil {
		return err
	}
	login := r.principal.User()
	login.HomeNode = r.homeNode // the node on which new queues count as declared
	login.ByHTTP = true
	nc, err := r.api.node.Dial(login)
	if err != nil {
		return err
	}
	// Close the connection at the request's deadline, in case an operation on it hangs.
	deadline, _ := r.Context().Deadline()
	limit := time.AfterFunc(time.Until(deadline), func() { _ = nc.Close() })
	defer limit.Stop()
	properties["connection_name"], properties["product"] = "HTTP API", "Warren"
	conn, err := amqpclient.Connect(nc, amqpclient.Login{
		VHost: r.path["vhost"], Mechanisms: []string{"EXTERNAL"}, Local: true, Properties: properties, Budget: r.api.node.Budget(),
	})
	if err != nil {
		return fmt.Errorf("open a connection to vhost %s for user %s: %w", r.path["vhost"], r.user.Name, err)
	}
	defer conn.Close(closeTimeout) // the operation has already completed
	ch, err := conn.Channel()
	if err == nil {
		err = f(ch)
	}
	if errors.Is(err, field.ErrUnsendable) {
		return badRequest("%s", strings.TrimPrefix(err.Error(), field.ErrUnsendable.Error()+": "))
	}
	return err
}

// plainTable converts the values of an AMQP table to types that can be encoded as JSON.
func plainTable(t door.Table) map[string]any {
	out := make(map[string]any, len(t))
	for name, v := range t {
		out[name] = plainField(v)
	}
	return out
}

func plainField(v any) any {
	switch v := v.(type) {
	case door.Table:
		return plainTable(v)
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = plainField(e)
		}
		return out
	case []byte:
		return info.JSONText(string(v))
	case string:
		return info.JSONText(v)
	case float32:
		return info.JSONNumber(v)
	case float64:
		return info.JSONNumber(v)
	case door.Decimal:
		return v.Float()
	}
	return v
}
