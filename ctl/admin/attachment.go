package admin

import (
	"bufio"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"
)

// Blocks of messages are the bulk of a backup, and MessagePack would copy each of them several times. So on a connection they follow their
// frame as they are, and the frame says how many bytes follow. Only the requests of backups have attachments.

// detacher is arguments or a row with an attachment. Detach returns the value without it.
type detacher interface {
	Detach() (rest any, attachment []byte)
}

// attacher is a pointer to such a value.
type attacher interface{ Attach([]byte) }

// attached is an encoded value with its attachment.
type attached struct {
	value      msgpack.RawMessage
	attachment []byte
}

func detach(v any) (rest any, attachment []byte) {
	if d, ok := v.(detacher); ok {
		return d.Detach()
	}
	return v, nil
}

// withAttachment is what the function as takes for an encoded value.
func withAttachment(value msgpack.RawMessage, attachment []byte) any {
	if len(attachment) == 0 {
		return value
	}
	return attached{value, attachment}
}

// readAttachment reads the bytes that follow a frame into what allocate returns.
func readAttachment(r *bufio.Reader, size, limit int, allocate func(int) []byte) ([]byte, error) {
	switch {
	case size == 0:
		return nil, nil
	case size < 0 || size > limit:
		return nil, fmt.Errorf("read admin attachment of %d bytes, limit %d: %w", size, limit, errTooLarge)
	}
	b := allocate(size)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, fmt.Errorf("read admin attachment of %d bytes: %w", size, err)
	}
	return b, nil
}
