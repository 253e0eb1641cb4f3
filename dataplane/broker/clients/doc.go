// Package clients serves the clients of all protocols on a node: listeners, logins, limits on connections and channels, and what operators see of them.
//
// A [Server] belongs to one incarnation of the node. It opens the listeners while the node serves clients, and closes them and all
// connections while it does not: paused, in maintenance, or a witness. It logs clients in and hands each connection to package session. A
// [Cluster] asks the servers of all nodes.
//
// A node is paused while it cannot serve safely, for example without a majority. Package door has what all protocols share, and calls this
// package through door.Backend. A device is an MQTT client. For the other terms, see [state.NodeIncarnation], [state.Node.Witness] and
// [state.Seal].
//
//	server.go      when listeners are open, and when publishers are blocked
//	listeners.go   addresses, TLS and socket options
//	ports.go       the ports of STOMP and MQTT, which come and go with their plugins
//	backend.go     who may log in and open a virtual host
//	limits.go      limits on connections and channels of virtual hosts and users
//	logins.go      counts of logins
//	list.go        connections, channels and consumers, as operators see and close them
//	requests.go    long-lived requests over HTTP, which are listed and closed with the connections
//	cluster.go     what nodes ask each other; calls.go has the questions
package clients
