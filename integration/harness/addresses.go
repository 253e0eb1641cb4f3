package harness

import (
	"net"
	"strconv"
	"testing"
)

// FreePort returns a port on which nothing listens at the moment.
func FreePort(t *testing.T) int {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close() // nobody has connected
	return ln.Addr().(*net.TCPAddr).Port
}

// FreeAddress is a loopback address on which nobody listens.
func FreeAddress(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}

func Loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
