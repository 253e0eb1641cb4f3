// Package certhint explains the refusal of certificates that RabbitMQ accepts, and says how to issue them again.
package certhint

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
)

// Explain adds the remedy to the error of a TLS handshake that has refused a certificate for its names or its key usage. It returns
// any other error, and nil, as it is.
func Explain(err error) error {
	name, _ := errors.AsType[x509.HostnameError](err)
	return ExplainFor(err, name.Host)
}

// ExplainFor is like Explain, for the error of a library that keeps only the text of the refusal. host is the server's host name.
func ExplainFor(err error, host string) error {
	if err == nil {
		return nil
	}
	if remedy := Remedy(err.Error(), host); remedy != "" {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	return err
}

// Remedy says how to issue a certificate again, given the text with which package x509 has refused it. It is empty for any other text.
// host is the name for which a server's certificate was checked.
func Remedy(refusal, host string) string {
	says := func(words string) bool { return strings.Contains(refusal, words) }
	lacksName := says("relies on legacy Common Name field") || says("is not valid for any names") || says("doesn't contain any IP SANs")
	switch {
	case lacksName && host != "":
		kind := "DNS"
		if net.ParseIP(host) != nil {
			kind = "IP"
		}
		return fmt.Sprintf("a common name is not enough, so issue the certificate again with the extension subjectAltName=%s:%s", kind, host)
	case says("certificate specifies an incompatible key usage"):
		return "issue the certificate again with the extension extendedKeyUsage=clientAuth for a client, " +
			"or extendedKeyUsage=serverAuth,clientAuth for a server"
	}
	return ""
}
