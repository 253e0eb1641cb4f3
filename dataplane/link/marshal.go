package link

import (
	"bytes"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"
)

// nameTag is the struct tag that names a field on the wire if the field has no msgpack tag; see package info.
const nameTag = "json"

// Marshal encodes v for Unmarshal. Fields that are zero are left out, as most are in a list of queues.
func Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := msgpack.NewEncoder(&b)
	enc.SetOmitEmpty(true)
	enc.UseCompactInts(true)
	enc.SetCustomStructTag(nameTag)
	if err := enc.Encode(v); err != nil {
		return nil, fmt.Errorf("encode msgpack: %w", err)
	}
	return b.Bytes(), nil
}
