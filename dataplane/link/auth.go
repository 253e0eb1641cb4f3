package link

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/base/network/certhint"
)

// This file is the handshake that begins every connection: both ends prove that they know the cookie, the cluster's shared secret, and say
// who they are. The package comment has the bytes. Without the handshake, anybody who reaches the port could act as a node or as an admin
// tool.

const (
	// authVersion is the version of the handshake that both sides speak. Only the first release has spoken version 1.
	authVersion = 2
	authLabel   = "warren-auth-2\x00"
	nonceSize   = 32
	macSize     = sha256.Size
	bindingSize = 32
	maxIdentity = 1024

	// recordTLS is the first byte of a TLS connection. It shows that a client speaks TLS to a listener without TLS.
	recordTLS = 0x16
)

const (
	// The status bytes with which a server accepts or refuses a handshake; the package comment explains them.
	statusOK = iota
	statusCookie
	statusProto
	statusVersion
	statusBusy
	statusCluster
	statusNode
)

// statusError translates the status byte of the cookie handshake into an error; it is nil for statusOK.
func statusError(s byte) error {
	switch s {
	case statusOK:
		return nil
	case statusCookie:
		return ErrCookie
	case statusProto:
		return ErrProtoUnknown
	case statusVersion:
		return ErrAuthVersion
	case statusBusy:
		return ErrBusy
	}
	return fmt.Errorf("%w: status %d", ErrHandshake, s)
}

// Identity names one end of a connection. Both ends prove their identities together with the cookie, the cluster's shared secret.
type Identity struct {
	Cluster string `msgpack:"c,omitempty"` // id of the node's cluster; empty: none yet, or a tool
	Node    string `msgpack:"n,omitempty"` // empty: a tool
	To      string `msgpack:"t,omitempty"` // the node that is expected at the other end; empty: any
}

// checkCaller returns the status with which this node answers a caller that has proved the cookie. It refuses a caller that expects another node, or that
// belongs to another cluster. Questions about membership may come from any cluster.
func (own Identity) checkCaller(proto Proto, other Identity) byte {
	switch {
	case other.To != "" && other.To != own.Node:
		return statusNode
	case proto == ProtoPeer || proto == protoEncryptedPeer: // the link's hello is refused instead, once it has given the caller's address
	case proto != ProtoMembers && other.Cluster != "" && own.Cluster != "" && other.Cluster != own.Cluster:
		return statusCluster
	}
	return statusOK
}

// refused turns a status other than statusOK into an error that names both sides. remote is true if this side has dialled and the other side has
// refused.
func (own Identity) refused(status byte, other Identity, remote bool) error {
	dialler, dialled := own, other
	if !remote {
		dialler, dialled = other, own
	}
	e := &RefusedError{Node: other.Node, Remote: remote}
	switch {
	case status == statusNode && dialler.Node == dialled.Node:
		e.code, e.Text = codeNameClash, fmt.Sprintf("%s was dialled, but the node that answers has the caller's own name, %s", dialler.To, dialler.Node)
	case status == statusNode:
		e.code, e.Text = codeWrongNode, fmt.Sprintf("%s expects %s there, but %s answers", nodeOrTool(dialler), dialler.To, dialled.Node)
	case status == statusCluster:
		e.code, e.Text = codeCluster, fmt.Sprintf("%s is in cluster %q, %s in cluster %q", own.Node, own.Cluster, other.Node, other.Cluster)
	default:
		return statusError(status)
	}
	return e
}

func nodeOrTool(id Identity) string {
	if id.Node == "" {
		return "a tool"
	}
	return id.Node
}

// transcript is what both proofs of one handshake cover.
type transcript struct {
	cookie  []byte
	proto   Proto
	nonces  [2][]byte // the client's, the server's
	binding []byte    // names the TLS session; zeroes without one
}

// proof computes the HMAC by which one side, "client" or "server", proves the cookie. It covers the transcript and the parts that this side sends.
func (t transcript) proof(role string, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, t.cookie)
	for _, part := range append([][]byte{[]byte(authLabel + role), {byte(t.proto)}, t.nonces[0], t.nonces[1], t.binding}, parts...) {
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(len(part))))
		h.Write(part)
	}
	return h.Sum(nil)
}

// binding returns the channel binding of conn's TLS session (RFC 9266, tls-exporter), or zeroes without TLS. It makes a proof valid for
// only one session, so that a man in the middle who relays a handshake cannot continue in the place of either end.
func binding(conn net.Conn) ([]byte, error) {
	if tracked, ok := conn.(*trackedConn); ok {
		conn = tracked.Conn
	}
	secure, ok := conn.(*tls.Conn)
	if !ok {
		return make([]byte, bindingSize), nil
	}
	if err := secure.Handshake(); err != nil {
		return nil, fmt.Errorf("link: secure the connection: %w", certhint.Explain(err))
	}
	state := secure.ConnectionState()
	b, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, bindingSize)
	if err != nil {
		return nil, fmt.Errorf("link: bind the proof to the TLS session: %w", err)
	}
	return b, nil
}

// addsTLS reports whether the handshake adds TLS to a connection. It does so unless the connection has configured TLS already, or is a peer link in
// clear text.
func addsTLS(proto Proto, conn net.Conn) bool {
	if tracked, ok := conn.(*trackedConn); ok {
		conn = tracked.Conn
	}
	_, secure := conn.(*tls.Conn)
	return proto != ProtoPeer && !secure
}

// belowTLS returns the connection on which the handshake's own TLS runs. Peer links and Raft get wrappers that make their system calls cheaper.
func belowTLS(proto Proto, conn net.Conn) net.Conn {
	if proto == protoEncryptedPeer {
		return newRecordConn(conn)
	}
	if proto == ProtoRaft {
		return fastConn{conn, withFastSyscalls(conn)}
	}
	return conn
}

// clientAuth proves the cookie and the own identity to a server and has the server prove its own, for one protocol. The connection
// returned takes the place of conn.
func clientAuth(conn net.Conn, proto Proto, cookie []byte, own Identity) (net.Conn, error) {
	hello := make([]byte, 2+nonceSize)
	hello[0], hello[1] = byte(proto), authVersion
	if _, err := rand.Read(hello[2:]); err != nil {
		return nil, fmt.Errorf("link: random nonce: %w", err)
	}
	if _, err := conn.Write(hello); err != nil {
		return nil, fmt.Errorf("link: send the challenge: %w", err)
	}
	answer := make([]byte, 2+nonceSize)
	if _, err := io.ReadFull(conn, answer); err != nil {
		return nil, fmt.Errorf("link: read the challenge: %w", err)
	}
	if answer[0] < authVersion && answer[1] == statusVersion {
		return nil, fmt.Errorf("%w (%w): it speaks an older handshake", ErrTooOld, ErrAuthVersion)
	}
	if answer[0] != authVersion {
		return nil, fmt.Errorf("%w: the other side answers %d, this one speaks %d", ErrAuthVersion, answer[0], authVersion)
	}
	if err := statusError(answer[1]); err != nil {
		return nil, err
	}
	if addsTLS(proto, conn) {
		// The certificate is not verified, because the proofs below cover this TLS session, and only a holder of the cookie can make them.
		conn = tls.Client(belowTLS(proto, conn), &tls.Config{MinVersion: tls.VersionTLS13, CurvePreferences: handshakeCurves,
			InsecureSkipVerify: true})
	}
	t := transcript{cookie: cookie, proto: proto, nonces: [2][]byte{hello[2:], answer[2:]}}
	var err error
	if t.binding, err = binding(conn); err != nil {
		return nil, err
	}
	return conn, t.exchange(conn, own)
}

// exchange sends the client's identity and proof and checks the server's.
func (t transcript) exchange(conn net.Conn, own Identity) error {
	id, err := own.encode()
	if err != nil {
		return err
	}
	if _, err := conn.Write(slices.Concat(binary.BigEndian.AppendUint16(nil, uint16(len(id))), id, t.proof("client", id))); err != nil {
		return fmt.Errorf("link: send the proof: %w", err)
	}
	var status [1]byte
	if _, err := io.ReadFull(conn, status[:]); err != nil {
		return fmt.Errorf("link: read the proof: %w", err)
	}
	if status[0] == statusCookie {
		return ErrCookie
	}
	other, raw, mac, err := readIdentity(conn)
	if err != nil {
		return err
	}
	if !hmac.Equal(mac, t.proof("server", status[:], id, raw)) {
		return ErrCookie
	}
	if status[0] != statusOK {
		return own.refused(status[0], other, true)
	}
	if own.To != "" && other.Node != own.To {
		return own.refused(statusNode, other, true)
	}
	return nil
}

// encode returns the identity as it goes on the wire. It fails if the identity exceeds maxIdentity.
func (own Identity) encode() ([]byte, error) {
	b, err := msgpack.Marshal(own)
	if err == nil && len(b) > maxIdentity {
		err = fmt.Errorf("%d bytes, at most %d are allowed", len(b), maxIdentity)
	}
	if err != nil {
		return nil, fmt.Errorf("link: encode this node's identity: %w", err)
	}
	return b, nil
}

// readIdentity reads the other side's identity and the proof behind it. raw is the identity as it was sent, which the proofs cover.
func readIdentity(r io.Reader) (id Identity, raw, mac []byte, err error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return id, nil, nil, fmt.Errorf("link: read the identity: %w", err)
	}
	n := int(binary.BigEndian.Uint16(size[:]))
	if n > maxIdentity {
		return id, nil, nil, fmt.Errorf("%w: identity of %d bytes, at most %d are allowed", ErrHandshake, n, maxIdentity)
	}
	b := make([]byte, n+macSize)
	if _, err := io.ReadFull(r, b); err != nil {
		return id, nil, nil, fmt.Errorf("link: read the identity: %w", err)
	}
	if err := Unmarshal(b[:n], &id); err != nil {
		return id, nil, nil, fmt.Errorf("%w: identity: %w", ErrHandshake, err)
	}
	return id, b[:n], b[n:], nil
}

// acceptor is the server's half of the handshake.
type acceptor struct {
	cookies  func() [][]byte // the cookies that are accepted; a proof of any one suffices
	identity func() Identity
	served   func(net.Conn, Proto) bool // whether a protocol is served on a connection
	// cert returns the certificate for the TLS that the handshake adds by itself. It is made at the first use, because that takes
	// milliseconds, and a lone node may never need it.
	cert func() (*tls.Certificate, error)
}

// accept does the handshake and returns the connection that takes the place of conn, and its protocol.
func (a *acceptor) accept(conn net.Conn) (net.Conn, Proto, error) {
	var first [1]byte
	if _, err := io.ReadFull(conn, first[:]); err != nil {
		return nil, 0, fmt.Errorf("link: read the protocol: %w", err)
	}
	proto := Proto(first[0])
	if proto == recordTLS {
		return nil, proto, fmt.Errorf("%w: the other side speaks TLS, this listener does not", ErrHandshake)
	}
	rest := make([]byte, 1+nonceSize)
	if _, err := io.ReadFull(conn, rest); err != nil {
		return nil, proto, fmt.Errorf("link: read the challenge: %w", err)
	}
	version, nonceC := rest[0], rest[1:]
	answer := make([]byte, 2+nonceSize)
	answer[0] = authVersion
	switch {
	case version != authVersion:
		answer[1] = statusVersion
	case !a.served(conn, proto):
		answer[1] = statusProto
	}
	if _, err := rand.Read(answer[2:]); err != nil {
		return nil, proto, fmt.Errorf("link: random nonce: %w", err)
	}
	if _, err := conn.Write(answer); err != nil {
		return nil, proto, fmt.Errorf("link: send the challenge: %w", err)
	}
	if err := statusError(answer[1]); err != nil {
		return nil, proto, err
	}
	if addsTLS(proto, conn) {
		conn = tls.Server(belowTLS(proto, conn), &tls.Config{MinVersion: tls.VersionTLS13, CurvePreferences: handshakeCurves,
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return a.cert() }, SessionTicketsDisabled: true})
	}
	t := transcript{proto: proto, nonces: [2][]byte{nonceC, answer[2:]}}
	var err error
	if t.binding, err = binding(conn); err != nil {
		return nil, proto, err
	}
	return conn, proto, a.answer(conn, t)
}

// answer checks the client's proof and gives the server's.
func (a *acceptor) answer(conn net.Conn, t transcript) error {
	other, raw, mac, err := readIdentity(conn)
	if err != nil {
		return err
	}
	proved := false
	for _, t.cookie = range a.cookies() {
		proved = hmac.Equal(mac, t.proof("client", raw))
		if proved {
			break
		}
	}
	if !proved {
		_, err := conn.Write([]byte{statusCookie})
		return errors.Join(ErrCookie, err)
	}
	own := a.identity()
	id, err := own.encode()
	if err != nil {
		return err
	}
	status := []byte{own.checkCaller(t.proto, other)}
	_, err = conn.Write(slices.Concat(status, binary.BigEndian.AppendUint16(nil, uint16(len(id))), id, t.proof("server", status, raw, id)))
	if err != nil {
		return fmt.Errorf("link: send the proof: %w", err)
	}
	if status[0] != statusOK {
		return own.refused(status[0], other, false)
	}
	return nil
}

// DialAuthenticated connects to the inter-node listener at addr (host:port), and does the cookie handshake for one protocol. It is for
// tools that have no Transport. A nil tlsConf means no configured TLS. ctx bounds the call, and HandshakeTimeout each step; the returned
// connection has no deadline. The errors are ErrCookie, ErrProtoUnknown, ErrAuthVersion, ErrBusy, ErrHandshake, and those of the network.
func DialAuthenticated(ctx context.Context, addr string, proto Proto, cookie []byte, tlsConf *tls.Config) (net.Conn, error) {
	return tcp.Authenticated(ctx, addr, proto, cookie, tlsConf)
}

// Authenticated does what DialAuthenticated does, but opens the connection with this Dialer.
func (d Dialer) Authenticated(ctx context.Context, addr string, proto Proto, cookie []byte, tlsConf *tls.Config) (net.Conn, error) {
	return d.open(ctx, addr, proto, cookie, Identity{}, tlsConf)
}

// open connects and authenticates.
func (d Dialer) open(ctx context.Context, addr string, proto Proto, cookie []byte, own Identity, tlsConf *tls.Config) (net.Conn, error) {
	conn, err := d.try(ctx, addr, tlsConf, func(c net.Conn) (net.Conn, error) { return clientAuth(c, proto, cookie, own) })
	if err != nil {
		return nil, fmt.Errorf("link: protocol %q at %s: %w", byte(proto), addr, err)
	}
	return conn, nil
}

// try connects and runs one handshake; it closes the connection if that fails.
func (d Dialer) try(ctx context.Context, addr string, tlsConf *tls.Config, auth func(net.Conn) (net.Conn, error)) (net.Conn, error) {
	connecting, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	raw, err := d(connecting, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	ctx, cancel = context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) }) // a deadline in the past interrupts the handshake
	defer stop()
	conn, err := auth(secure(raw, addr, tlsConf))
	if err == nil && !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}

// secure wraps a connection in the configured TLS, if there is any.
func secure(conn net.Conn, addr string, conf *tls.Config) net.Conn {
	if conf == nil {
		return conn
	}
	if conf.ServerName == "" && !conf.InsecureSkipVerify {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			host = addr
		}
		conf = conf.Clone()
		conf.ServerName = host
	}
	return tls.Client(conn, conf)
}

// handshakeCurves are the curves for the TLS that the handshake adds by itself: a fast one, and one that Go's FIPS 140-3 mode allows.
var handshakeCurves = []tls.CurveID{tls.X25519, tls.CurveP256}

// selfSignedCertificate makes a self-signed certificate, because TLS requires one. Nobody verifies it; see clientAuth.
func selfSignedCertificate() (*tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("link: make a key: %w", err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, fmt.Errorf("link: make a certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, nil
}
