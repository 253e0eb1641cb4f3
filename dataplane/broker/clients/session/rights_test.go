package session

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

// openRights allows everything whose name, virtual host and routing key do not say "secret", and notes the questions.
type openRights struct{ asked []door.PermissionQuery }

func (r *openRights) Allows(q door.PermissionQuery) bool {
	r.asked = append(r.asked, q)
	return !strings.Contains(q.VHost+q.Name+q.RoutingKey, "secret")
}

// A user of another service has that service's permissions, not those of the cluster's user of the same name.
func TestRightsOfAnotherService(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r, service := newRig(t), &openRights{}
		r.meta.Must(&state.AddVhost{Name: "secret"})
		r.meta.Must(&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "secret"}})
		info := door.ConnectionInfo{User: door.User{Name: "guest", Rights: service, Address: "::1"}, VHost: "secret"}
		_, err := r.service.Open(info)
		refused(t, "open", err, door.NotAllowed, "refused for user")
		if want := []door.PermissionQuery{{Kind: door.KindVHost, VHost: "secret", Address: "::1"}}; !slices.Equal(service.asked, want) {
			t.Errorf("asked %+v", service.asked)
		}
		info.VHost = "/"
		s, err := r.service.Open(info)
		if err != nil {
			t.Fatal(err)
		}
		c := r.open(s)
		c.declare("q", nil)
		_, err = c.QueueDeclare(t.Context(), door.QueueDeclare{Name: "secret"})
		refused(t, "declare", err, door.AccessRefused, "queue 'secret'")
		c.publish(0, "amq.topic", "open", "")
		c.publish(0, "amq.direct", "secret", "") // routing keys matter with topic exchanges only
		err = c.QueueBind(t.Context(), door.Binding{Source: "amq.topic", Destination: "q", RoutingKey: "secret"})
		refused(t, "bind", err, door.AccessRefused, "topic 'secret'")
		bcc, _ := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{"BCC": []any{"secret"}}})
		_, err = c.Publish(door.Publish{Message: message.Message{Exchange: "amq.topic", RoutingKey: "open", Properties: bcc}})
		refused(t, "publish by BCC", err, door.AccessRefused, "topic 'secret'")
	})
}
