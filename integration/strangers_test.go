package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Connections that never log in, on whichever port, leave a node its file descriptors and keep nobody out.
func TestStrangersOnEveryPort(t *testing.T) {
	t.Parallel()
	const descriptors, strangers = 200, 60 // on each port
	c := cluster.Prepare(t, 1)
	c.Configure(1, "proxy_protocol = true\n")
	start := fmt.Sprintf("ulimit -n %d && bin/warren cluster start-node --dir '%s' 1", descriptors, c.Dir)
	if out, err := c.Shell(start).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", start, err, out)
	}
	for address, says := range map[string]string{
		c.Address(1): "", c.InternodeAddress(1): "", c.MetricsAddress(1): "",
		c.HTTPAddress(1): "PUT /api/vhosts/v HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\n",
	} {
		for range strangers {
			var conn net.Conn
			cluster.Eventually(t, time.Minute, address+" is open", func() bool {
				var err error
				conn, err = net.Dial("tcp", strings.TrimPrefix(address, "http://"))
				return err == nil
			})
			defer conn.Close()
			_, _ = io.WriteString(conn, says) // it may have yielded already
		}
	}
	c.Ctl(1, "list_users")
	if status, body := harness.HTTPAPI(t, c, 1, "GET", "whoami", ""); status != http.StatusOK {
		t.Errorf("the HTTP API answers %d %s", status, body)
	}
	if open := c.OpenFiles(1); open > descriptors*3/4 || strings.Contains(c.Log(1), "too many open files") {
		t.Errorf("%d of %d descriptors are in use\n%s", open, descriptors, c.LogTail(1, 10))
	}
}
