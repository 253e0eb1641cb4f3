package command

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/freeport"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
)

// This file decides the ports that the configuration leaves open: those that are given as 0, and the inter-node port that follows from
// RabbitMQ's variables.

// keepMembersPort gives a node that is in a cluster with others the inter-node port that it had, unless a key names a port. The members
// know each other only by their addresses, so they could not meet again if all of them had moved.
func keepMembersPort(s *launch.Config) []config.Warning {
	in := &s.Config.Internode
	if in.PortVariable == "" && in.SparePort == 0 && !in.Listen.AnyPort {
		return nil
	}
	members, _ := datadir.ReadMembers(vfs.OS{}, s.DataDir) // the node's start reports an unreadable file
	self := slices.IndexFunc(members, func(m datadir.Member) bool { return m.Node == s.Node })
	if len(members) < 2 || self < 0 {
		return nil
	}
	address := members[self].Address
	if in.Address != "" { // the members may know the port of a gateway
		last, _ := locate.StoredEntry(s.DataDir, s.Node)
		address = last.Address
	}
	asked := in.Listen.Port
	in.Listen.Port, in.Listen.AnyPort, in.SparePort = portOf(address), false, 0
	if in.PortVariable != config.DistPortVariable || asked == 0 || asked == in.Listen.Port {
		return nil
	}
	return []config.Warning{{File: "environment variable " + in.PortVariable, Text: fmt.Sprintf(
		"%s has no effect: the node keeps port %d, at which its cluster knows it; warren.internode.listen would move it",
		in.PortVariable, in.Listen.Port)}}
}

// portOf returns the port of an inter-node address, or the default port if there is no address.
func portOf(address string) uint16 {
	_, text, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return config.DefaultInternodePort
	}
	return uint16(port)
}

// choosePorts gives each listener of s its final port. The ports that were given as 0 stay reserved in held.
func choosePorts(s *launch.Config, held *freeport.Reservations) error {
	chosen, err := s.Config.WithFreePorts(held.Reserve)
	if err != nil {
		return err
	}
	s.Config = chosen
	if in := &chosen.Internode; in.SparePort != 0 && isInUse(in.Listen) {
		s.Log.Info("the default inter-node port is in use, so the node derives its own from RABBITMQ_NODE_PORT", "node", s.Node, "port", in.SparePort)
		in.Listen.Port = in.SparePort
	}
	return nil
}

// isInUse reports whether another socket listens at the address.
func isInUse(at config.Listener) bool {
	ln, err := net.Listen("tcp", at.Address())
	if err == nil {
		_ = ln.Close() // nothing was accepted
	}
	return errors.Is(err, syscall.EADDRINUSE)
}
