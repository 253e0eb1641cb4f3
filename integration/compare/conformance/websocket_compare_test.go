//go:build compare

package conformance

import (
	"bufio"
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// generateOpening is the step that says how a conversation's connections are made: most over TCP, which needs none.
func generateOpening(c chance, textPercent int, subprotocols ...string) []string {
	if !c.in(30) {
		return nil
	}
	return []string{"websocket" +
		c.word(50, "path", "/ws/", "/ws?a=b", "/ws/?", "/%77s", "/./ws", "/a/../ws", "/ws/.", "/ws?%zz", "/ws#top", "http://a/ws", "/ws//") +
		c.word(5, "method", "POST", "get") + c.word(10, "version", "8", "7", "013") +
		c.word(20, "key", "short", "c2hvcnQ=", "dGhlIHNhbXBsZSBub25jZQ", "") +
		c.word(20, "connection", "keep-alive, Upgrade", "upgrade", "UPGRADE,close") + c.word(20, "upgrade", "WebSocket", "WEBSOCKET") +
		c.word(40, "protocol", subprotocols...) + c.word(15, "host", "a:80", "a_b", "[::1]:1", "") +
		c.word(40, "header", "Origin: null", "Origin: file://", "Origin:", "Cookie: a=\xe9", "Content-Length: 0", "X-Empty:", "Name : a",
			"Sec-WebSocket-Extensions: x-webkit-deflate-frame", "Authorization: Basic", "Sec-WebSocket-Version: 13", "Host: b") +
		c.word(30, "cut", "1", "3", "50") + c.word(30, "fragments", "yes") + c.word(30, "ping", "", "alive") + c.word(10, "pong", "") +
		c.word(textPercent, "text", "yes")}
}

// webSocket is a client that does as its step says.
type webSocket struct {
	net.Conn
	how  step
	in   *bufio.Reader
	left int // of the frame that is being read
}

// dialAs connects to the first address, or if there was a step "websocket", to the second.
func dialAs(how step, tcp, web, subprotocol string) (net.Conn, error) {
	if how.verb == "" {
		return net.DialTimeout("tcp", tcp, timeout)
	}
	nc, err := net.DialTimeout("tcp", web, timeout)
	if err != nil {
		return nil, err
	}
	ws := &webSocket{Conn: nc, how: how, in: bufio.NewReader(nc)}
	if err := ws.upgrade(subprotocol); err != nil {
		_ = nc.Close() // nothing is unsent
		return nil, err
	}
	return ws, nil
}

func (ws *webSocket) upgrade(subprotocol string) error {
	how, key := ws.how, ws.how.text("key", "dGhlIHNhbXBsZSBub25jZQ==")
	request := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nConnection: %s\r\nUpgrade: %s\r\nSec-WebSocket-Version: %s\r\n"+
		"Sec-WebSocket-Key: %s\r\nSec-WebSocket-Protocol: %s\r\n%s\r\n\r\n",
		how.text("method", "GET"), how.text("path", "/ws"), how.text("host", "a"), how.text("connection", "Upgrade"),
		how.text("upgrade", "websocket"), how.text("version", "13"), key, how.text("protocol", subprotocol), how.text("header", "A: b"))
	_ = ws.SetDeadline(time.Now().Add(timeout)) // a socket that is closed fails the write
	if _, err := io.WriteString(ws.Conn, request); err != nil {
		return err
	}
	answer, err := http.ReadResponse(ws.in, nil)
	if err != nil {
		return err
	}
	proof := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	if answer.Header.Get("Sec-WebSocket-Accept") != base64.StdEncoding.EncodeToString(proof[:]) {
		return fmt.Errorf("no WebSocket: %s", answer.Status)
	}
	return ws.SetDeadline(time.Time{})
}

func (ws *webSocket) Write(b []byte) (int, error) {
	const last, text, octets, ping, pong = 0x80, 1, 2, 9, 10
	var out []byte
	frame := func(first byte, payload []byte) { // with a mask of zeros
		out = append(out, first, 0x80|byte(min(len(payload), 126)))
		if len(payload) >= 126 {
			out = binary.BigEndian.AppendUint16(out, uint16(len(payload)))
		}
		out = append(append(out, 0, 0, 0, 0), payload...)
	}
	kind := byte(octets)
	if _, wanted := ws.how.find("text"); wanted && !bytes.ContainsFunc(b, func(r rune) bool { return r > 127 }) {
		kind = text
	}
	cut := min(ws.how.number("cut", 0), len(b))
	if _, fragments := ws.how.find("fragments"); fragments {
		frame(kind, b[:cut])
		kind = 0
	} else if cut > 0 {
		frame(last|kind, b[:cut])
	}
	for name, opcode := range map[string]byte{"ping": ping, "pong": pong} {
		if payload, wanted := ws.how.find(name); wanted {
			frame(last|opcode, []byte(payload))
		}
	}
	frame(last|kind, b[cut:])
	_, err := ws.Conn.Write(out)
	return len(b), err
}

// Read returns the payloads of all messages. None is longer than 64 KiB.
func (ws *webSocket) Read(b []byte) (n int, err error) {
	for ws.left == 0 {
		var head [4]byte
		if _, err := io.ReadFull(ws.in, head[:2]); err != nil {
			return 0, err
		}
		ws.left = int(head[1])
		if ws.left == 126 {
			_, err = io.ReadFull(ws.in, head[2:])
			ws.left = int(binary.BigEndian.Uint16(head[2:]))
		}
		switch opcode := head[0] & 0x0F; {
		case err != nil || opcode == 8:
			return 0, io.EOF
		case opcode > 8:
			_, _ = ws.in.Discard(ws.left) // the next read fails, too
			ws.left = 0
		}
	}
	n, err = ws.in.Read(b[:min(len(b), ws.left)])
	ws.left -= n
	return n, err
}
