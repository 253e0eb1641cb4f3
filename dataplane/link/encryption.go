package link

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"

	"warren/dataplane/base/network/socket"
)

// Encryption says which peer links get TLS from the handshake. It has no effect where TLS is configured.
type Encryption uint8

const (
	// EncryptBetweenHosts encrypts a link unless both of its ends are on one host.
	EncryptBetweenHosts Encryption = iota
	// EncryptAlways encrypts every link.
	EncryptAlways
	// EncryptNever encrypts a link only if the peer insists.
	EncryptNever
)

// ErrUnencrypted means that the peer cannot encrypt a link that SetEncryption wants encrypted.
var ErrUnencrypted = errors.New("link: the other side does not encrypt, and this node requires it")

// SetEncryption says which links are encrypted; the default is EncryptBetweenHosts. Call it before Start.
func (t *Transport) SetEncryption(e Encryption) { t.encryption.Store(uint32(e)) }

// wantsEncryption reports whether SetEncryption asks the handshake to add TLS to a peer link on this connection.
func (t *Transport) wantsEncryption(conn net.Conn) bool {
	if t.cfg.ClientTLS != nil {
		return false // it is encrypted already
	}
	e := Encryption(t.encryption.Load())
	return e == EncryptAlways || (e == EncryptBetweenHosts && !sameHost(conn))
}

// sameHost reports whether a connection's packets stay on this host. When in doubt, they do not.
func sameHost(conn net.Conn) bool {
	local, ok1 := conn.LocalAddr().(*net.TCPAddr)
	remote, ok2 := conn.RemoteAddr().(*net.TCPAddr)
	return ok1 && ok2 && (remote.IP.IsLoopback() || remote.IP.Equal(local.IP))
}

// dialPeer makes the connection of a peer link. It asks for the protocol that this node prefers, and for the other one if the peer does
// not serve that. conn is for reading and writing; tc closes it.
func (t *Transport) dialPeer(r *route, node, addr string) (tc *trackedConn, conn net.Conn, err error) {
	ctx, dial := r.ctx, t.dialer(node, r.via)
	own := t.identity()
	own.To = node
	// attempt dials once. With preferred it asks for the protocol that wantsEncryption chooses for the connection, and otherwise for the
	// other one. A link that is to be encrypted never falls back to plain text.
	attempt := func(preferred bool) (net.Conn, error) {
		return t.withCookies(func(cookie []byte) (net.Conn, error) {
			return dial.try(ctx, addr, t.cfg.ClientTLS, func(c net.Conn) (net.Conn, error) {
				switch {
				case t.wantsEncryption(c) == preferred:
					return clientAuth(c, protoEncryptedPeer, cookie, own)
				case !t.wantsEncryption(c):
					return clientAuth(c, ProtoPeer, cookie, own)
				}
				return nil, fmt.Errorf("%w (%w)", ErrTooOld, ErrUnencrypted) // every release since 0.2 serves encrypted links
			})
		})
	}
	if conn, err = attempt(true); errors.Is(err, ErrProtoUnknown) {
		conn, err = attempt(false)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("link: protocol %q at %s: %w", byte(ProtoPeer), addr, err)
	}
	raw := conn
	if records := recordsOf(conn); records != nil {
		raw = records.Conn // closing TLS would wait for a peer that does not read
	}
	tc, err = t.track(raw)
	return tc, conn, err
}

// withCookies dials with each cookie until the other side takes one.
func (t *Transport) withCookies(dial func(cookie []byte) (net.Conn, error)) (conn net.Conn, err error) {
	for _, cookie := range t.cfg.Cookies() {
		if conn, err = dial(cookie); !errors.Is(err, ErrCookie) {
			break
		}
	}
	return conn, err
}

// recordConn lies between TLS and the socket of an encrypted peer link. TLS reads and writes one record of at most 16 KiB at a time, and
// cannot resume a write that timed out. recordConn reads ahead, and after hold it collects what TLS writes, so that the link's writer sends
// a whole batch with one system call, under its own deadlines.
type recordConn struct {
	net.Conn
	fast net.Conn // Conn, for reading and writing
	in   *bufio.Reader

	mu      sync.Mutex // TLS may also write an alert from the reader's goroutine
	holding bool       // hold has been called
	held    []byte     // the records that TLS has written since the last call of encrypt

	spare []byte // the buffer that encrypt has returned last
	plain []byte // small buffers, joined to fill one record
}

// readAhead is how many bytes of records one system call reads at most.
const readAhead = 64 << 10

func newRecordConn(conn net.Conn) *recordConn {
	fast := withFastSyscalls(conn)
	return &recordConn{Conn: conn, fast: fast, in: bufio.NewReaderSize(fast, readAhead)}
}

// withFastSyscalls wraps a connection so that its reads and writes use system calls that do not wake the Go scheduler's monitor thread. The
// result is only for reading and writing.
func withFastSyscalls(conn net.Conn) net.Conn {
	if tracked, ok := conn.(*trackedConn); ok {
		conn = tracked.Conn
	}
	return socket.Wrap(conn)
}

// fastConn lies between TLS and the socket of Raft's connections, and makes their system calls cheaper (withFastSyscalls). That saves a tenth of the
// cost of a change of the metadata.
type fastConn struct {
	net.Conn
	fast net.Conn
}

func (c fastConn) Read(b []byte) (int, error)  { return c.fast.Read(b) }
func (c fastConn) Write(b []byte) (int, error) { return c.fast.Write(b) }

// recordsOf returns the recordConn below a connection, or nil.
func recordsOf(conn net.Conn) *recordConn {
	secure, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	records, _ := secure.NetConn().(*recordConn)
	return records
}

// Read implements net.Conn.
func (c *recordConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// Write implements net.Conn.
func (c *recordConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	holding := c.holding
	if holding {
		c.held = append(c.held, b...)
	}
	c.mu.Unlock()
	if holding {
		return len(b), nil
	}
	return c.fast.Write(b)
}

// hold is called when the handshakes are over. From then on, Write only collects the records, and the link's writer sends what encrypt returns.
func (c *recordConn) hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holding = true
}

// encrypt passes the beginning of bufs, about most bytes, through secure and returns the records. They are valid until the next call.
func (c *recordConn) encrypt(secure net.Conn, bufs *net.Buffers, most int) ([]byte, error) {
	for done := 0; done < most && len(*bufs) > 0; {
		record := c.nextRecord(bufs)
		if _, err := secure.Write(record); err != nil {
			return nil, err
		}
		done += len(record)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held, c.spare = c.spare[:0], c.held
	return c.spare, nil
}

// nextRecord takes the content of one record out of bufs. It copies only what is too small to fill a record by itself.
func (c *recordConn) nextRecord(bufs *net.Buffers) []byte {
	if first := (*bufs)[0]; len(first) > tlsRecord {
		(*bufs)[0] = first[tlsRecord:]
		return first[:tlsRecord]
	}
	c.plain = c.plain[:0]
	for len(*bufs) > 0 && len(c.plain) < tlsRecord {
		first := (*bufs)[0]
		n := min(len(first), tlsRecord-len(c.plain))
		c.plain = append(c.plain, first[:n]...)
		(*bufs)[0] = first[n:]
		if n == len(first) {
			*bufs = (*bufs)[1:]
		}
	}
	return c.plain
}
