package clients

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/door"
)

func TestLoginSourcesAreBounded(t *testing.T) {
	var l Logins
	from := func(n int) door.Credentials {
		return door.Credentials{Username: fmt.Sprint(n), Remote: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}}
	}
	l.count(from(0), nil)
	if _, by := l.Counts(); by != nil {
		t.Errorf("sources that nobody asked for: %v", by)
	}
	l.Track(true)
	for n := range maxSources + 5 {
		l.count(from(n), errors.New("no"))
	}
	l.count(from(0), nil)
	sum, by := l.Counts()
	if len(by) != maxSources || sum != (LoginCount{Failed: maxSources + 5, Succeeded: 2}) || by[0] != (LoginCount{"10.0.0.1", "0", 1, 1}) {
		t.Errorf("%+v, %d sources, the first %+v", sum, len(by), by[0])
	}
	l.Track(true) // goes on
	if _, by := l.Counts(); len(by) != maxSources {
		t.Errorf("%d sources", len(by))
	}
	l.Reset()
	if sum, by := l.Counts(); sum != (LoginCount{}) || len(by) != 0 {
		t.Errorf("after reset: %+v, %v", sum, by)
	}
	l.Track(false)
	l.count(from(1), nil)
	if sum, by := l.Counts(); sum.Succeeded != 1 || by != nil {
		t.Errorf("%+v, %v", sum, by)
	}
}

func TestNetwork(t *testing.T) {
	all := []config.Listener{{Host: "::", Port: 1}, {Host: "0.0.0.0", Port: 1}, {Host: "::", Port: 2}}
	for i, want := range []string{"tcp6", "tcp", "tcp"} {
		if got := network(all[i], all); got != want {
			t.Errorf("%s: %s, want %s", all[i].Address(), got, want)
		}
	}
}

func TestAMQPConfig(t *testing.T) {
	c := config.Default()
	c.Heartbeat, c.FrameMax, c.ChannelMax = 0, 0, 0 // RabbitMQ's "no limit"
	if got := AMQPConfig(c); got.Heartbeat != -1 || got.FrameMax != config.MaxFrame || got.ChannelMax != 65535 {
		t.Errorf("heartbeat %d, frame_max %d, channel_max %d", got.Heartbeat, got.FrameMax, got.ChannelMax)
	}
	c.Heartbeat, c.FrameMax, c.ChannelMax = 7, 8192, 9
	if got := AMQPConfig(c); got.Heartbeat != 7 || got.FrameMax != 8192 || got.ChannelMax != 9 {
		t.Errorf("heartbeat %d, frame_max %d, channel_max %d", got.Heartbeat, got.FrameMax, got.ChannelMax)
	}
}

func TestListeners(t *testing.T) {
	c := config.Default()
	c.Listeners = []config.Listener{{Host: "127.0.0.1", Port: 1}, {Host: "127.0.0.1", Port: 2}}
	l, err := NewListeners(c, machine.Real{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if plain, secure := l.Addresses(); plain != "127.0.0.1:1" || secure != "" {
		t.Errorf("others are told %q and %q", plain, secure)
	}
	c.Witness = true
	if l, err = NewListeners(c, machine.Real{}, nil); err != nil {
		t.Fatal(err)
	}
	open, err := l.open()
	if plain, _ := l.Addresses(); plain != "" || len(open) != 0 || err != nil {
		t.Errorf("a witness listens at %q, %v, %v", plain, open, err)
	}
	c.Witness = false
	c.SSLListeners = c.Listeners[:1]
	c.ClientTLS.CertFile = "/nonexistent/cert.pem"
	if _, err := NewListeners(c, machine.Real{}, nil); err == nil {
		t.Error("TLS without a certificate")
	}
}
