package selection

import (
	"encoding/binary"
	"errors"

	"github.com/vmihailenco/msgpack/v5"
)

// One step of a search returns thousands of hits, and encoding them by reflection would cost more than finding them. So a Hit is encoded by
// hand, as an array: epoch, position, size and state, then the four texts of its Death, then its Content. The array may end after each of
// these groups, and later versions may add to it. These constants are the three lengths.
const (
	bareFields  = 4
	deathFields = 8
	allFields   = 9
)

func (d *Death) texts() [4]*string {
	return [4]*string{&d.Queue, &d.Reason, &d.Exchange, &d.RoutingKey}
}

// EncodeMsgpack implements msgpack.CustomEncoder.
func (h *Hit) EncodeMsgpack(e *msgpack.Encoder) error {
	n := bareFields
	if h.Content != nil {
		n = allFields
	} else if h.Death != (Death{}) {
		n = deathFields
	}
	err := errors.Join(e.EncodeArrayLen(n), e.EncodeUint(h.Epoch), e.EncodeUint(h.Seq), e.EncodeInt(h.Size), e.EncodeUint(uint64(h.State)))
	for i := bareFields; i < n && err == nil; i++ {
		if i < deathFields {
			err = e.EncodeString(*h.Death.texts()[i-bareFields])
		} else {
			err = e.Encode(h.Content)
		}
	}
	return err
}

// DecodeMsgpack implements msgpack.CustomDecoder.
func (h *Hit) DecodeMsgpack(d *msgpack.Decoder) error {
	var numbers [bareFields]uint64
	n, err := d.DecodeArrayLen()
	for i := 0; i < n && err == nil; i++ {
		switch {
		case i < bareFields:
			numbers[i], err = d.DecodeUint64()
		case i < deathFields:
			*h.Death.texts()[i-bareFields], err = d.DecodeString()
		case i < allFields:
			h.Content = new(Content)
			err = d.Decode(h.Content)
		default:
			err = d.Skip()
		}
	}
	h.Epoch, h.Seq, h.Size, h.State = numbers[0], numbers[1], int64(numbers[2]), State(numbers[3])
	return err
}

// VarintList is a list of numbers that is encoded as one string of varints. That is faster than reflection, and a move of messages stands
// still while its next Batch is decoded.
type VarintList []uint64

// EncodeMsgpack implements msgpack.CustomEncoder.
func (n VarintList) EncodeMsgpack(e *msgpack.Encoder) error {
	b := make([]byte, 0, len(n))
	for _, v := range n {
		b = binary.AppendUvarint(b, v)
	}
	return e.EncodeBytes(b)
}

// DecodeMsgpack implements msgpack.CustomDecoder.
func (n *VarintList) DecodeMsgpack(d *msgpack.Decoder) error {
	b, err := d.DecodeBytes()
	for *n = nil; len(b) > 0 && err == nil; {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			return errors.New("a list of numbers is malformed")
		}
		*n, b = append(*n, v), b[size:]
	}
	return err
}
