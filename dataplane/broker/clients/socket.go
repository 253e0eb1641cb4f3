package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"warren/dataplane/broker/config"
)

// tuneListener sets the options of a listening socket. The sockets that it accepts inherit them.
func tuneListener(ln net.Listener, o config.TCP) error {
	tcp, ok := ln.(*net.TCPListener)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	var failures []error
	try := func(key string, err error) {
		if err != nil {
			failures = append(failures, fmt.Errorf("tcp_listen_options.%s: %w", key, err))
		}
	}
	err = raw.Control(func(socket uintptr) {
		fd := int(socket)
		if o.Backlog > 0 { // Go has called listen with the system's maximum; a second call replaces that
			try("backlog", syscall.Listen(fd, o.Backlog))
		}
		if o.TypeOfService > 0 {
			try("tos", setTypeOfService(fd, o.TypeOfService))
		}
		if o.SendTimeout > 0 {
			try("send_timeout", setSendTimeout(fd, o.SendTimeout))
		}
	})
	return errors.Join(append(failures, err)...)
}

// setTypeOfService sets the type of service for IPv4 and IPv6, because a socket may use either or both.
func setTypeOfService(fd, value int) error {
	v4 := syscall.SetsockoptInt(fd, syscall.IPPROTO_IP, syscall.IP_TOS, value)
	v6 := syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_TCLASS, value)
	if v6 == nil {
		return nil
	}
	return v4
}

// lookupTimeout limits how long a client waits for the reverse DNS lookup of its address.
const lookupTimeout = time.Second

// hostName is the name of an IP address, or "" if none is found in time.
func hostName(ctx context.Context, address string) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	names, _ := net.DefaultResolver.LookupAddr(ctx, address) // the address is shown instead
	if len(names) == 0 {
		return ""
	}
	return strings.TrimSuffix(names[0], ".")
}
