package textfile

import (
	"crypto/tls"
	"strings"
)

// pemCleaner turns byte order marks and carriage returns into line feeds. It also drops NUL bytes, which converts UTF-16, since PEM is ASCII.
var pemCleaner = strings.NewReplacer("\ufeff", "\n", "\xff\xfe", "\n", "\xfe\xff", "\n", "\x00", "", "\r\n", "\n", "\r\x00\n", "\n", "\r", "\n")

// CleanPEM prepares the content of a PEM file for package pem, which silently skips a block that follows a byte order mark. People join PEM
// files with cat, so each block may have its own mark and encoding.
func CleanPEM(content []byte) []byte { return []byte(pemCleaner.Replace(string(content))) }

// ReadPEM is Read followed by CleanPEM.
func ReadPEM(name string) ([]byte, error) {
	content, err := Read(name)
	return CleanPEM(content), err
}

// ReadKeyPair is tls.LoadX509KeyPair with ReadPEM.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	certificate, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}
