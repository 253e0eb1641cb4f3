// Package link connects the nodes of a cluster, and carries their frames and remote calls. A node has one TCP listener for every protocol that nodes
// and tools speak to each other. Each pair of nodes has exactly one framed connection, the peer link, which carries the frames by which all
// queues replicate to their mirrors, heartbeats and small calls.
//
// Start with [New], register what you serve ([Transport.Handle], [Transport.HandleCall], [Transport.HandleFrame],
// [Transport.Watch]), then [Transport.Start], then declare the neighbours with [Transport.SetPeers]. A tool that has no
// listener uses [DialAuthenticated].
//
// # Types and terms
//
// A [Transport] is one node's listener with all its links. It has a peer for each other node that was ever declared, and a peer has at most
// one session, which is an established link. Of two nodes, the one whose name sorts lower dials. A session's callbacks come in the order
// LinkUp, frames, LinkDown, and the next session begins only after that. Frames that have not left when a session ends are lost.
//
// The cookie is the cluster's shared secret. An incarnation is here the number of a [warren/metadata/state.NodeIncarnation]. A route is how
// a peer is reached: directly, or by a detour through other nodes, the carriers. A string named via lists the carriers, and is empty for
// the direct route. A tunnel is one connection on a detour. Probation is the time for which the direct route must work before it replaces a
// detour. A link is lossy if TCP sends many of its packets again, and sound if it is direct and shows no sign of that. A lossy link takes a
// detour if one is better, and the failure detector (metadata/detector) moves masters away from a node whose links stay lossy.
//
// A frame is one unit that a link carries. A flow is an ordered series of frames of one queue. A hello is what a node says of itself when a
// link is made.
//
// # Connections
//
// The first byte of a connection (inside TLS, where TLS is configured) names its protocol: 'R' Raft, 'L' peer link,
// 'E' encrypted peer link, 'A' admin, or whatever else was registered. Then both sides prove that they know the cookie, which itself never
// crosses the wire, and who they are:
//
//	client → server   protocol:1  version:1 (=2)  nonceC:32
//	server → client   version:1  status:1  nonceS:32
//	                  (TLS 1.3 begins here, unless it is configured anyway or the protocol is 'L')
//	client → server   length:2  identityC  proofC:32
//	server → client   status:1  length:2  identityS  proofS:32
//
// An identity is a msgpack map: c, the id of the node's cluster, if it has one; n, its name, nothing for a tool; t, the node that
// the client expects, nothing for any. A proof is HMAC-SHA256 with the cookie over, each behind its length (uint32, big endian),
//
//	proofC   label ‖ "client", protocol, nonceC, nonceS, session, identityC
//	proofS   label ‖ "server", protocol, nonceC, nonceS, session, status, identityC, identityS
//
// label is "warren-auth-2\x00"; session is the TLS session's tls-exporter (RFC 9266), zeroes without TLS. The TLS that the handshake
// adds has a certificate that nobody verifies: the proofs name the session, so somebody in between who relays the handshake
// can neither read nor go on in the place of an end. On an 'L' connection without configured TLS, the proofs keep
// a relay from passing one node off as another, but do not protect the frames. A server tries the proof with each of [Config.Cookies]; a
// client connects again with the next one.
//
// A status other than 0 says why the server refuses: 1 wrong cookie (nothing follows), 2 protocol not served, 3 version not known,
// 4 too many connections in handshake, 5 another cluster, 6 another node than the one expected. All sizes are limited; the whole
// handshake, TLS included, has [HandshakeTimeout].
//
// # Peer links
//
// A node asks for 'E' or 'L' as [Transport.SetEncryption] says, and for the other one if it gets status 2. It
// neither serves nor asks for 'L' where it wants encryption, so nobody in between can force clear text.
//
// On an 'L' or 'E' connection three messages follow, each a uint32 length (big endian, at most 16 KiB) and a msgpack map whose
// unknown fields are skipped (design/upgrades.md):
//
//	dialer → acceptor   hello {cluster, node, incarnation, lo, hi, features, ask, addr}
//	acceptor → dialer   reply {the acceptor's hello, code, text, protocol}
//	dialer → acceptor   ack   {code, text}
//
// A code other than 0 refuses the link: another cluster, no common protocol version, a release that is too old, a clash of names, a node that is
// not declared as a peer, a wrong direction, an outdated incarnation. The node whose name sorts lower dials; the other
// one, while it lacks the link, sends a hello with ask=true, which the lower node takes as a request to dial it at once, at
// addr if that is given (it may have moved), and which carries no frames. The pair speaks the highest protocol version that both
// know.
//
// # Frames
//
// After the ack both sides send frames until the end of the connection:
//
//	length:4 (big endian; of kind and body)  kind:1  body
//
// Kinds below 16 belong to this package: 0 keepalive (empty), 1 call, 2 answer, 3 goodbye (text), and
// the pieces of a frame, between which other frames may stand: 4 first piece, 5 further piece. Kinds from 16 are the callers'.
//
//	call           id uvarint, timeout in milliseconds uvarint (0: none), method length:1, method, body
//	answer         id uvarint, code uvarint (0: success), body or error text
//	first piece    stream uvarint, kind:1, size of the whole body uvarint, its first bytes
//	further piece  stream uvarint, its next bytes; the frame is complete when its size is reached
//
// A stream number names one incomplete frame and is used again afterwards. A malformed or oversize frame closes the link, never the
// node. A link on which nothing, not even a keepalive, arrives for [Config.Timeout] is closed, and so is one that takes not a byte
// for so long. A link is never closed for being slow.
//
// # Who goes first
//
// Urgent frames ([Transport.Send], small calls and answers) leave before everything that waits. All others belong to a [Flow]
// ([Transport.Queue]); package fair shares the link among the queues, and tells a flow that is full to wait. Nothing is dropped. What the
// kernel has taken cannot be overtaken, so it gets no more than the link carries in a few milliseconds (TCP_NOTSENT_LOWAT and
// writes of a size that follows the measured rate). Nor can what waits in the network's buffers, so only urgent frames are written while
// more is on its way than the link carries in a quarter of a second, or in a tenth of that time while the link drops packets.
//
// A link's writer is a goroutine. While it is idle, a sender may write a few bytes itself ([Transport.FlushNow]); what the kernel does not
// take of them is the first that the writer sends. Frames that nobody waits for stay until the next write ([Transport.FlushSoon]).
//
// # Distance
//
// Each link's round trip is measured ([Transport.Measure]), and timeouts follow from it: a call's by itself, others by
// [Transport.Timeout]. [Transport.Silent] tells a node that has stopped answering from one that is far away.
//
// # Detours
//
// On a 'T' connection the client sends one message {to, via} and gets an ack. Then both leave TLS, and the server carries the bytes to its
// peer to, through the further nodes via; without to, it sends them back. A hello that comes through such a tunnel names the way back in via.
//
// # Limits
//
// Frames have a limit ([Config.MaxFrame], checked before anything is allocated; memory for one that comes in pieces grows with what
// arrives), calls ([Config.MaxCalls]), connections in handshake (256), and the bytes that a flow may have waiting ([Transport.Queue]).
package link
