package command

import (
	"slices"

	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// amqp10Columns returns the columns of list_amqp10_connections, which are those of RabbitMQ 3.13 in the same order.
func amqp10Columns() (all []column[info.Connection]) {
	type x = info.Connection
	shared := connectionColumns()
	for _, name := range []string{
		"pid", "auth_mechanism", "host", "frame_max", "timeout", "user", "state", "recv_oct", "recv_cnt", "send_oct",
		"send_cnt", "ssl", "ssl_protocol", "ssl_key_exchange", "ssl_cipher", "ssl_hash", "peer_cert_issuer",
		"peer_cert_subject", "peer_cert_validity",
	} {
		all = append(all, shared[slices.Index(headers(shared), name)])
	}
	return append(all, knownColumn("node", func(x x) any { return format.Atom(x.PID.Node) }))
}

func listAMQP10Command() command {
	return protocolListing{
		name: "list_amqp10_connections", protocol: info.ProtocolAMQP10, title: "AMQP 1.0",
		summary: "Shows the AMQP 1.0 connections of the cluster", columns: amqp10Columns, standard: []string{"pid"},
	}.command()
}
