package textfile

import (
	"fmt"
	"io"
	"os"
)

// MaxSize is the limit in bytes for a file of settings, secrets, certificates or revocation lists.
const MaxSize = 32 << 20

// Read is os.ReadFile for a file that a user names. Such a file may have no end, so Read fails beyond MaxSize.
func Read(name string) ([]byte, error) { return ReadWithin(name, MaxSize) }

// ReadWithin is Read with another limit.
func ReadWithin(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	return ReadAll(f, name, limit)
}

// ReadAll reads r to its end. If r exceeds the limit, it stops and returns an error that mentions the name and the limit.
func ReadAll(r io.Reader, name string, limit int64) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("%s is larger than the limit of %s", name, sizeText(limit))
	}
	return text, err
}

func sizeText(bytes int64) string {
	if bytes%(1<<20) == 0 {
		return fmt.Sprintf("%d MiB", bytes>>20)
	}
	return fmt.Sprintf("%d bytes", bytes)
}
