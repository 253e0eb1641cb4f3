package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestBindingStoredWithFieldTypeLCanBeRemoved(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", nil)
		stored, err := field.AppendTable(nil, door.Table{"id": uint64(1 << 40)})
		must.Succeed(t, err)
		n[0].do(&state.Bind{Binding: state.Binding{Vhost: "/", Source: "amq.match", Kind: state.KindQueue, Destination: "q", Arguments: stored}})
		bindings := func() (count int) {
			n[0].View(func(s *state.State) { count = len(s.BindingsFrom("/", "amq.match")) })
			return count
		}
		args := rabbit.Table{"id": int64(1 << 40)}
		must.Succeed(t, c.QueueBind("q", "", "amq.match", false, args))
		if bindings() != 1 {
			t.Errorf("%d bindings after the same bind, want 1", bindings())
		}
		must.Succeed(t, c.QueueUnbind("q", "", "amq.match", args))
		if bindings() != 0 {
			t.Errorf("%d bindings after the unbind, want 0", bindings())
		}
	})
}
