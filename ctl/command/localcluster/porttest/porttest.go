// Package porttest reserves the ports of a local cluster for a test, against all other tests on the machine.
package porttest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// The offsets keep all ports below the range that the system hands out by itself.
const (
	firstOffset = 1000
	offsets     = 125
	spacing     = 40 // the console's and Prometheus's first ports are only 20 apart, and a cluster needs both ranges
	maxNodes    = 16
	claimPort   = 5671 // plus the offset: beside the cluster's AMQP ports, and used by no node
)

// firstPorts are those of AMQP, the console, Prometheus and the links between nodes.
var firstPorts = []int{5672, 15672, 15692, 25672}

// Offset returns a port offset whose ports are free. The offset stays reserved for the test, even while no node listens, until the cleanups
// registered after this call have run.
func Offset(t testing.TB) int {
	t.Helper()
	for _, k := range rand.Perm(offsets) {
		if offset := firstOffset + k*spacing; reserve(t, offset) {
			return offset
		}
	}
	t.Fatal("no free ports for a local cluster")
	return 0
}

// reserve claims an offset by listening on its claim port. A socket serves as the lock because packages are tested in separate processes,
// and a killed process must leave no claim behind.
func reserve(t testing.TB, offset int) bool {
	claim, err := listen(claimPort + offset)
	if err != nil {
		return false
	}
	for _, port := range ports(offset) {
		probe, err := listen(port)
		if err != nil {
			_ = claim.Close() // nobody has connected
			return false
		}
		_ = probe.Close() // nobody has connected
	}
	t.Cleanup(func() { _ = claim.Close() })
	return true
}

// ports are those of the largest local cluster.
func ports(offset int) (all []int) {
	for _, first := range firstPorts {
		for i := range maxNodes {
			all = append(all, first+offset+i)
		}
	}
	return all
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}
