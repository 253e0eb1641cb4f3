package clienttls

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"warren/dataplane/base/files/textfile"
)

// MaxFileSize is the size limit for a file of certificates or keys that a URI names. For comparison, the certificates of all public
// authorities take 250 kB.
const MaxFileSize = 4 << 20

// LoadKeyPair reads a certificate and its key, which may be encrypted with password.
func LoadKeyPair(certFile, keyFile, password string) (tls.Certificate, error) {
	cert, err := ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadFile(keyFile)
	if err == nil {
		key, err = decryptKey(key, []byte(password))
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// ReadFile reads a PEM file of certificates or keys that a user has named. It must be a regular file: a device may have no
// end, a FIFO may never answer, and merely opening either can have effects.
func ReadFile(name string) ([]byte, error) {
	return callWithTimeout(inService, filepath.Dir(name), name, readRegular) // inService is a running node's timeout for a file system that hangs
}

func readRegular(name string) ([]byte, error) {
	about, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !about.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	if about.Size() == 0 { // files in /proc also have size 0, and some of them never end
		return nil, fmt.Errorf("%s is empty", name)
	}
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have been replaced by a FIFO since
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, MaxFileSize+1))
	if len(content) > MaxFileSize {
		return nil, fmt.Errorf("%s is larger than %d MiB, the limit for certificates and keys", name, MaxFileSize>>20)
	}
	return textfile.CleanPEM(content), err
}
