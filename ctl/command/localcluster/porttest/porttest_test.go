package porttest

import (
	"slices"
	"testing"

	"warren/ctl/command/localcluster"
)

func TestOffsetsShareNoPort(t *testing.T) {
	owners := map[int]int{}
	for k := range offsets {
		offset := firstOffset + k*spacing
		for _, port := range append(ports(offset), claimPort+offset) {
			if other, taken := owners[port]; taken {
				t.Fatalf("the offsets %d and %d share port %d", other, offset, port)
			}
			owners[port] = offset
		}
	}
}

func TestOffsetStaysReservedWhileNoNodeListens(t *testing.T) {
	if offset := Offset(t); reserve(t, offset) {
		t.Errorf("offset %d was reserved twice", offset)
	}
}

func TestAllPortsOfAClusterAreReserved(t *testing.T) {
	c, err := localcluster.Create(t.TempDir(), localcluster.MaxNodes, firstOffset)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes() {
		for _, port := range []int{n.AMQPPort, n.ManagementPort, n.PrometheusPort, n.InternodePort} {
			if !slices.Contains(ports(firstOffset), port) {
				t.Errorf("port %d of %s is not reserved", port, n.Name)
			}
		}
	}
}
