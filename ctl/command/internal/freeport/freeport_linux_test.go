package freeport

import (
	"net"
	"strconv"
	"testing"
)

func TestReservedPortServesOnlyItsOwner(t *testing.T) {
	var held Reservations
	defer held.Release()
	reserved := map[int]bool{}
	for range 200 {
		port, err := held.Reserve("127.0.0.1")
		if err != nil || reserved[int(port)] {
			t.Fatalf("port %d: %v", port, err)
		}
		reserved[int(port)] = true
		address := "127.0.0.1:" + strconv.Itoa(int(port))
		for range 2 {
			ln, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			ln.Close()
		}
	}
	// Without the reservations, about one of a hundred listeners would get such a port.
	for range 2000 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ln.Close()
		if reserved[ln.Addr().(*net.TCPAddr).Port] {
			t.Fatalf("another listener got %v", ln.Addr())
		}
	}
}

func TestForeignHostIsRefused(t *testing.T) {
	var held Reservations
	defer held.Release()
	if port, err := held.Reserve("192.0.2.1"); err == nil {
		t.Errorf("got port %d", port)
	}
}
