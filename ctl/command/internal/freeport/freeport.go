// Package freeport chooses free TCP ports, and keeps other processes from being given them.
//
// A node closes and opens its listeners several times: to test them at its start, for suspend_listeners, and for stop_app. A port that the
// system had chosen for the first listener could go to another process in between. So a socket stays bound to the port, without listening.
// Linux gives such a port to no socket that asks for any port, but lets a listener have it that names the port.
package freeport

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"runtime"
	"syscall"
)

// Reservations holds ports until Release. The zero value holds none.
type Reservations struct{ sockets []int }

// Reserve returns a port that is free at host. An empty host means all interfaces.
func (r *Reservations) Reserve(host string) (uint16, error) {
	port, err := r.bind(cmp.Or(host, "0.0.0.0"))
	if err != nil {
		return 0, fmt.Errorf("find a free port at %q: %w", host, err)
	}
	if runtime.GOOS != "linux" { // elsewhere, the socket would keep the node's own listener out
		return port, r.Release()
	}
	return port, nil
}

// bind adds a socket that is bound to a free port of host.
func (r *Reservations) bind(host string) (uint16, error) {
	at, err := net.ResolveTCPAddr("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return 0, err
	}
	family, address := syscall.AF_INET6, syscall.Sockaddr(&syscall.SockaddrInet6{Addr: [16]byte(at.IP.To16())})
	if ip := at.IP.To4(); ip != nil {
		family, address = syscall.AF_INET, &syscall.SockaddrInet4{Addr: [4]byte(ip)}
	}
	socket, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err != nil {
		return 0, err
	}
	syscall.CloseOnExec(socket)
	r.sockets = append(r.sockets, socket)
	if err := syscall.Bind(socket, address); err != nil {
		return 0, err
	}
	// The option admits the listener. It is set after the binding, so that the system chooses no port that another socket shares.
	if err := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	bound, err := syscall.Getsockname(socket)
	switch bound := bound.(type) {
	case *syscall.SockaddrInet4:
		return uint16(bound.Port), nil
	case *syscall.SockaddrInet6:
		return uint16(bound.Port), nil
	}
	return 0, err
}

// Release gives all ports back.
func (r *Reservations) Release() (err error) {
	for _, socket := range r.sockets {
		err = errors.Join(err, syscall.Close(socket))
	}
	r.sockets = nil
	return err
}
