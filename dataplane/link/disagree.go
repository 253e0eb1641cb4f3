package link

import (
	"crypto/tls"
	"errors"
	"net"
)

// IsHandshakeMismatch reports whether a connection has failed because the two sides do not accept each other's cookie, certificate or version. In
// that case the other side is running, and another attempt will fail in the same way.
func IsHandshakeMismatch(err error) bool {
	var certificate *tls.CertificateVerificationError
	var notTLS tls.RecordHeaderError
	var alert *net.OpError // package tls does not export the type of the alerts that it receives
	gotAlert := errors.As(err, &alert) && alert.Op == "remote error"
	return errors.Is(err, ErrCookie) || errors.Is(err, ErrAuthVersion) || errors.Is(err, ErrTooOld) || errors.Is(err, ErrUnencrypted) ||
		errors.As(err, &certificate) || errors.As(err, &notTLS) || gotAlert
}
