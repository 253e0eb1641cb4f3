package clienttls

import (
	"crypto/tls"
	"os"
)

// LoadKeyPair reads a certificate and its key, which may be encrypted with password.
func LoadKeyPair(certFile, keyFile, password string) (tls.Certificate, error) {
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(keyFile)
	if err == nil {
		key, err = decipher(key, []byte(password))
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
