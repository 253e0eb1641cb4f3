package clients

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

func (r *rig) list(detail Detail, vhost string) (all []Client, silent int) {
	r.t.Helper()
	silent, err := r.cluster.List(context.Background(), detail, vhost, func(c Client) error {
		all = append(all, c)
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	slices.SortFunc(all, func(a, b Client) int { return int(a.Connection.PID.ID) - int(b.Connection.PID.ID) })
	return all, silent
}

func TestList(t *testing.T) {
	r := newRig(t)
	if all, silent := r.list(Connections, ""); len(all) != 0 || silent != 1 {
		t.Errorf("before clients are served: %+v, %d silent", all, silent)
	}
	r.start()
	ch, err := r.connect().Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("q", "t", false, true, false, false, client.Table{"x-priority": int32(3)}); err != nil {
		t.Fatal(err)
	}
	connection := info.PID{Node: brokertest.Self, Creation: 1, ID: 1}
	channel := connection
	channel.Serial = 1

	all, _ := r.list(Connections, "")
	if len(all) != 1 || all[0].Connection.PID != connection || all[0].Connection.User != "guest" || all[0].Connection.Properties == nil || all[0].Channels != nil {
		t.Fatalf("connections: %+v", all)
	}
	all, _ = r.list(Channels, "")
	if len(all) != 1 || len(all[0].Channels) != 1 || all[0].Channels[0].PID != channel || all[0].Consumers != nil {
		t.Fatalf("channels: %+v", all)
	}
	all, _ = r.list(Consumers, "/")
	if len(all) != 1 || len(all[0].Consumers) != 1 {
		t.Fatalf("consumers: %+v", all)
	}
	k := all[0].Consumers[0]
	if k.Queue != "q" || k.VHost != "/" || k.Channel != channel || k.Tag != "t" || !k.Ack || !k.Exclusive || k.Number == 0 || len(k.Arguments) != 1 {
		t.Errorf("consumer: %+v", k)
	}
	if all, _ := r.list(Consumers, "other"); len(all) != 0 {
		t.Errorf("consumers of another virtual host: %+v", all)
	}

	stop := errors.New("enough")
	if _, err := r.cluster.List(context.Background(), Connections, "", func(Client) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("a row failed: %v", err)
	}
}

// A node lists its connections page by page.
func TestListPages(t *testing.T) {
	r := newRig(t)
	r.start()
	const connected = listPage + 3
	for range connected {
		if _, err := r.connect().Channel(); err != nil {
			t.Fatal(err)
		}
	}
	r.links.answer(func(string) (any, error) {
		return []Client{{Connection: info.Connection{PID: info.PID{Node: "rabbit@b", Creation: 1, ID: 1000}, User: "remote"}}}, nil
	})
	all, silent := r.list(Connections, "")
	if len(all) != connected+1 || silent != 0 || all[connected].Connection.User != "remote" {
		t.Fatalf("%d connections of %d, %d silent", len(all), connected+1, silent)
	}
	for i, c := range all[:connected] {
		if c.Connection.PID.ID != uint64(i+1) {
			t.Fatalf("connection %d has the number %d", i+1, c.Connection.PID.ID)
		}
	}
}

func TestClose(t *testing.T) {
	r := newRig(t)
	r.start()
	r.meta.Must(&state.PutUser{User: state.User{Name: "u", PasswordHash: state.HashPassword([4]byte{7}, "p")}})
	r.meta.Must(&state.SetPermission{Permission: state.Permission{User: "u", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
	ctx := context.Background()
	var closed []chan *client.Error
	for i := range 6 {
		name, password := "guest", "guest"
		if i%2 == 1 {
			name, password = "u", "p"
		}
		c, err := r.dial(name, password)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Channel(); err != nil {
			t.Fatal(err)
		}
		closed = append(closed, c.NotifyClose(make(chan *client.Error, 1)))
	}
	// expect waits until these connections are closed, and checks that they alone were told so.
	expect := func(what string, numbers ...int) {
		t.Helper()
		for _, n := range numbers {
			select {
			case e := <-closed[n-1]:
				if e == nil || e.Code != client.ConnectionForced || e.Reason != "CONNECTION_FORCED - "+what {
					t.Errorf("%s: connection %d is told %v", what, n, e)
				}
			case <-time.After(time.Minute):
				t.Fatalf("%s: connection %d is still open", what, n)
			}
		}
	}
	for _, c := range []struct {
		Selection
		want []int
	}{
		{Selection{Reason: "another incarnation", Incarnation: 2, Number: 1}, nil},
		{Selection{Reason: "one", Incarnation: 1, Number: 1}, []int{1}},
		{Selection{Reason: "another virtual host", ByVhost: true, Vhost: "x"}, nil},
		{Selection{Reason: "a user", User: "u", Delay: time.Microsecond}, []int{2, 4, 6}},
	} {
		n, silent := r.cluster.Close(ctx, c.Selection, brokertest.Self)
		if int(n) != len(c.want) || silent != 0 {
			t.Errorf("%s: %d closed, %d silent", c.Reason, n, silent)
		}
		expect(c.Reason, c.want...)
	}
	asked := 0
	r.links.answer(func(string) (any, error) { asked++; return uint64(0), nil })
	if n, _ := r.cluster.Close(ctx, Selection{Reason: "at most one", Limit: 1}); n != 1 || asked != 0 {
		t.Errorf("%d closed of one, %d other nodes asked", n, asked)
	}
	r.server.UserDeleted("nobody")
	r.server.VhostDeleted("/")
	for _, n := range []int{3, 5} {
		if e := <-closed[n-1]; e == nil {
			t.Errorf("connection %d: closed without a reason", n)
		}
	}
}
