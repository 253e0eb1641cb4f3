package websocket

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	library "github.com/coder/websocket"
)

// MaxRequest bounds the HTTP request that opens a WebSocket, in bytes.
const MaxRequest = 64 << 10

// Upgrade reads the client's HTTP request and answers it. The caller has set a deadline.
func (c *Conn) Upgrade() error {
	limited := &io.LimitedReader{R: c.Conn, N: MaxRequest}
	w := &response{conn: c.Conn, frames: c.frames, reader: bufio.NewReader(limited), header: http.Header{}}
	request, err := http.ReadRequest(w.reader)
	switch {
	// no input at all: a health check, which may also end with a reset
	case limited.N == MaxRequest && !errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w before the request: %w", io.EOF, err)
	case errors.Is(err, io.EOF):
		return err
	case err != nil && limited.N == 0:
		return w.refuse(http.StatusRequestHeaderFieldsTooLarge, fmt.Sprintf("the request has more than %d bytes", MaxRequest))
	case err != nil: // the error is not shown, because it may quote a password
		return w.refuse(http.StatusBadRequest, "this port serves WebSockets, and the client has sent no whole HTTP request")
	case !c.options.matchesPath(request.URL.Path):
		return w.refuse(http.StatusNotFound, "the path of the WebSocket is "+c.options.Path)
	case !c.options.allowsOrigin(originOf(request)):
		return w.refuse(http.StatusForbidden, fmt.Sprintf("the origin %.200q is not allowed", originOf(request)))
	case c.options.NeedSubprotocol && !c.options.acceptsSubprotocol(request.Header.Values("Sec-WebSocket-Protocol")):
		return w.refuse(http.StatusBadRequest, "the client must offer the subprotocol "+strings.Join(c.options.Subprotocols, " or "))
	}
	accept := library.AcceptOptions{Subprotocols: c.options.Subprotocols, InsecureSkipVerify: true} // the origin was checked above
	accept.OnPingReceived = c.answerPing
	w.key = normaliseRequest(request)
	if c.options.Compress {
		accept.CompressionMode = library.CompressionNoContextTakeover // this mode keeps no memory between messages
	}
	socket, err := library.Accept(w, request, &accept)
	if err != nil {
		return errors.Join(err, w.send())
	}
	if err := c.setSocket(socket); err != nil {
		return err
	}
	c.socket.SetReadLimit(cmp.Or(c.options.MaxMessage, -1))
	c.authorization = request.Header.Get("Authorization")
	if c.options.isForeign(request) {
		c.foreignOrigin, c.fromOtherHost = originOf(request), !isOfRequestedHost(request)
	}
	return nil
}

// matchesPath reports whether a requested path matches Options.Path, by the rules of RabbitMQ's web server: a trailing slash is ignored, a
// segment that begins with a colon matches any one segment, and [...] matches the rest.
func (o *Options) matchesPath(asked string) bool {
	asked, _, _ = strings.Cut(asked, "#")
	have := strings.Split(path.Clean("/"+asked), "/")
	wanted := strings.Split(path.Clean(o.Path), "/")
	for i, segment := range wanted {
		if segment == "[...]" {
			return true
		}
		if i == len(have) || segment != have[i] && !strings.HasPrefix(segment, ":") {
			return false
		}
	}
	return len(have) == len(wanted)
}

// normaliseRequest rewrites the parts of a request that RabbitMQ accepts and the library would refuse: any HTTP method, a key of any form, and the
// draft versions 7 and 8, whose frames equal the standard's. It returns the client's original key.
func normaliseRequest(r *http.Request) (key string) {
	const keyHeader, versionHeader = "Sec-WebSocket-Key", "Sec-WebSocket-Version"
	r.Method, key = http.MethodGet, r.Header.Get(keyHeader)
	if len(r.Header.Values(keyHeader)) > 0 {
		r.Header.Set(keyHeader, base64.StdEncoding.EncodeToString(make([]byte, 16)))
	}
	if version, _ := strconv.Atoi(r.Header.Get(versionHeader)); version == 7 || version == 8 || version == 13 {
		r.Header.Set(versionHeader, "13")
	}
	return key
}

// acceptsSubprotocol says whether one of the subprotocols is among a client's offers.
func (o *Options) acceptsSubprotocol(offers []string) bool {
	for offer := range strings.SplitSeq(strings.Join(offers, ","), ",") {
		if slices.ContainsFunc(o.Subprotocols, func(own string) bool { return strings.EqualFold(own, strings.TrimSpace(offer)) }) {
			return true
		}
	}
	return false
}

// response is an http.ResponseWriter for the single upgrade request of a connection, because the library expects an HTTP server.
type response struct {
	conn   net.Conn
	frames io.Writer
	reader *bufio.Reader
	header http.Header
	key    string // the client's Sec-WebSocket-Key
	status int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (r *response) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *response) WriteHeader(status int) { r.status = status }

// Write implements http.ResponseWriter.
func (r *response) Write(b []byte) (int, error) { return r.body.Write(b) }

// Hijack implements http.Hijacker.
func (r *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	// The library has computed its proof from the substitute key of normaliseRequest, so the proof is made again from the client's own.
	proof := sha1.Sum([]byte(r.key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11")) // RFC 6455, section 4.2.2
	r.header.Set("Sec-WebSocket-Accept", base64.StdEncoding.EncodeToString(proof[:]))
	return r.conn, bufio.NewReadWriter(r.reader, bufio.NewWriter(r.frames)), r.send()
}

// send writes the collected response to the connection.
func (r *response) send() error {
	answer := http.Response{
		StatusCode: r.status, ProtoMajor: 1, ProtoMinor: 1, Header: r.header, Close: r.status != http.StatusSwitchingProtocols,
	}
	if r.body.Len() > 0 {
		answer.Body, answer.ContentLength = io.NopCloser(&r.body), int64(r.body.Len())
	}
	out := bufio.NewWriter(r.conn)
	if err := errors.Join(answer.Write(out), out.Flush()); err != nil {
		return fmt.Errorf("answer the request for a WebSocket: %w", err)
	}
	return nil
}

func (r *response) refuse(status int, why string) error {
	http.Error(r, why, status)
	return errors.Join(errors.New(why), r.send())
}
