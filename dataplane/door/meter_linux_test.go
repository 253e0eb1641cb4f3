package door

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/door/outgoing"
	"warren/metadata/base/must"
)

func TestClientWithTLSIsGatheredBelowItsTLS(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	must.Succeed(t, err)
	below, err := outgoing.NewListener(ln).Accept()
	must.Succeed(t, err)
	defer below.Close()
	pauses := 0
	newMeter(tls.Server(below, &tls.Config{}), new(traffic.Sockets)).Gather(func() time.Duration {
		pauses++
		return 0
	})
	_, err = client.Write([]byte{1})
	must.Succeed(t, err)
	must.Succeed(t, client.Close())
	read, err := io.ReadAll(below)
	if err != nil || len(read) != 1 || pauses != 1 {
		t.Errorf("read %v and %v with %d pauses", read, err, pauses)
	}
}
