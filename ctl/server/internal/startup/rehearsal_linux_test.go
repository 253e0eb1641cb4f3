package startup

import (
	"errors"
	"net"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"warren/dataplane/broker/config"
)

func TestCheckOfPortsAgreesWithTheKernel(t *testing.T) {
	runtime.LockOSThread() // capabilities belong to a thread, and this one ends with the test
	var none [2]unix.CapUserData
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
		t.Fatal(err)
	}
	taken, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, port := range []int{443, taken.LocalAddr().(*net.UDPAddr).Port} {
		at := config.Listener{Host: "127.0.0.1", Port: uint16(port)}
		listener, started := net.Listen("tcp", at.Address())
		if started == nil {
			listener.Close()
		}
		checked := checkHosts(&config.Config{Listeners: []config.Listener{at}})
		if (checked != nil) != errors.Is(started, unix.EACCES) {
			t.Errorf("port %d: the check says %v, and the start %v", port, checked, started)
		}
	}
}
