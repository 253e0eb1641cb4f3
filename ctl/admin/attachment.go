package admin

import (
	"bufio"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"
)

// Blocks of messages are the bulk of a backup, and MessagePack would copy each of them several times. So they are sent as an attachment:
// raw bytes that follow their frame, which states their length. Only the requests of backups have attachments.

// detacher is implemented by arguments and rows that have an attachment. Detach returns the value without the attachment, and the
// attachment.
type detacher interface {
	Detach() (rest any, attachment []byte)
}

// attacher is a pointer to a value that takes its attachment back after decoding.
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

// withAttachment combines an encoded value and its attachment, if it has one, into the form that assignOrDecode decodes.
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
