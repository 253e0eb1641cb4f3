package link

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
)

// Version 1 of the handshake, which proves the cookie only. It is spoken with nodes and tools of the version before
// (doc.go).

const (
	authVersion1 = 1
	authLabelV1  = "warren-auth-1\x00"
)

// proofV1 computes the HMAC by which one side, "client" or "server", proves the cookie in version 1.
func proofV1(cookie []byte, role string, proto Proto, nonceC, nonceS []byte) []byte {
	h := hmac.New(sha256.New, cookie)
	h.Write([]byte(authLabelV1))
	h.Write([]byte(role))
	h.Write([]byte{byte(proto)})
	h.Write(nonceC)
	h.Write(nonceS)
	return h.Sum(nil)
}

// clientAuthV1 proves the cookie to a server and has the server prove it, for one protocol.
func clientAuthV1(rw io.ReadWriter, proto Proto, cookie []byte) error {
	hello := make([]byte, 2+nonceSize)
	hello[0], hello[1] = byte(proto), authVersion1
	nonceC := hello[2:]
	if _, err := rand.Read(nonceC); err != nil {
		return fmt.Errorf("link: random nonce: %w", err)
	}
	if _, err := rw.Write(hello); err != nil {
		return fmt.Errorf("link: send the challenge: %w", err)
	}
	answer := make([]byte, 2+nonceSize)
	if _, err := io.ReadFull(rw, answer); err != nil {
		return fmt.Errorf("link: read the challenge: %w", err)
	}
	if answer[0] != authVersion1 {
		return fmt.Errorf("%w: the other side answers %d, this one speaks %d", ErrAuthVersion, answer[0], authVersion1)
	}
	if err := statusError(answer[1]); err != nil {
		return err
	}
	nonceS := answer[2:]
	if _, err := rw.Write(proofV1(cookie, "client", proto, nonceC, nonceS)); err != nil {
		return fmt.Errorf("link: send the proof: %w", err)
	}
	verdict := make([]byte, 1+macSize)
	if _, err := io.ReadFull(rw, verdict); err != nil {
		return fmt.Errorf("link: read the proof: %w", err)
	}
	if err := statusError(verdict[0]); err != nil {
		return err
	}
	if !hmac.Equal(verdict[1:], proofV1(cookie, "server", proto, nonceC, nonceS)) {
		return ErrCookie
	}
	return nil
}

// acceptV1 is the server's half of version 1, after the client's nonce has been read.
func (a *acceptor) acceptV1(rw net.Conn, proto Proto, nonceC []byte) error {
	answer := make([]byte, 2+nonceSize)
	answer[0] = authVersion1
	if !a.served(rw, proto) {
		answer[1] = statusProto
	}
	nonceS := answer[2:]
	if _, err := rand.Read(nonceS); err != nil {
		return fmt.Errorf("link: random nonce: %w", err)
	}
	if _, err := rw.Write(answer); err != nil {
		return fmt.Errorf("link: send the challenge: %w", err)
	}
	if err := statusError(answer[1]); err != nil {
		return err
	}
	got := make([]byte, macSize)
	if _, err := io.ReadFull(rw, got); err != nil {
		return fmt.Errorf("link: read the proof: %w", err)
	}
	cookie := a.cookies()[0]
	verdict := make([]byte, 1+macSize)
	if !hmac.Equal(got, proofV1(cookie, "client", proto, nonceC, nonceS)) {
		verdict[0] = statusCookie
		_, err := rw.Write(verdict)
		return errors.Join(ErrCookie, err)
	}
	copy(verdict[1:], proofV1(cookie, "server", proto, nonceC, nonceS))
	if _, err := rw.Write(verdict); err != nil {
		return fmt.Errorf("link: send the proof: %w", err)
	}
	return nil
}

// messageRest is what a frame with one large message holds besides it, at most.
const messageRest = 1 << 20

// Limited says whether the peer is of an older version, which takes no large messages.
func (p *PeerInfo) Limited() bool { return p.Protocol < protocolPieces }

// LargestMessage is how many bytes one message for the peer may have.
func (p *PeerInfo) LargestMessage() int64 { return int64(p.MaxFrame - messageRest) }
