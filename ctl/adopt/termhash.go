package adopt

import "encoding/binary"

// termHash is the state of erlang:phash2 with the range 2^32, which is the same in all releases of Erlang and on all machines. RabbitMQ's
// HTTP API shows the options of an MQTT subscription only as this hash. The methods add the parts of a term from left to right, and cover
// only the types in a subscription's arguments.
type termHash uint32

// Each type of term is mixed in with a multiple of the golden ratio.
const (
	golden     = 0x9e3779b9
	forEnd     = 2 * golden % (1 << 32)
	forAtom    = 3 * golden % (1 << 32)
	forTuple   = 9 * golden % (1 << 32)
	forBinary  = 13 * golden % (1 << 32)
	tagOfEnd   = 2
	blockBytes = 12
)

// mix is the mixing function of Bob Jenkins's lookup2 hash.
func mix(a, b, c uint32) (uint32, uint32, uint32) {
	for _, shifts := range [...][3]uint8{{13, 8, 13}, {12, 16, 5}, {3, 10, 15}} {
		a = (a - b - c) ^ c>>shifts[0]
		b = (b - c - a) ^ a<<shifts[1]
		c = (c - a - b) ^ b>>shifts[2]
	}
	return a, b, c
}

// with mixes a value into the hash; kind is the constant of the value's type.
func (h termHash) with(value, kind uint32) termHash {
	_, _, c := mix(kind+value, kind, uint32(h))
	return termHash(c)
}

// number adds an integer, which must be below 2^27.
func (h termHash) number(n uint32) termHash { return h.with(n, golden) }

// tuple adds the beginning of a tuple of this size; its elements follow.
func (h termHash) tuple(size uint32) termHash { return h.with(size, forTuple) }

// end adds the end of a list. The beginning of a list does not affect the hash.
func (h termHash) end() termHash { return h.with(tagOfEnd, forEnd) }

// atom adds an atom. It must be ASCII, and not the first part of the term.
func (h termHash) atom(name string) termHash {
	var value uint32
	for i := range len(name) {
		value = value<<4 + uint32(name[i])
		high := value & 0xf0000000
		value ^= high ^ high>>24
	}
	return h.with(value, forAtom)
}

// binary adds a binary with the bytes of text.
func (h termHash) binary(text string) termHash {
	a, b, c := uint32(golden), uint32(golden), uint32(h)+forBinary
	if text == "" {
		return termHash(c)
	}
	word := binary.LittleEndian.Uint32
	for rest := text; ; rest = rest[blockBytes:] {
		var block [blockBytes]byte
		if copy(block[:], rest) < blockBytes { // the last block has the length in the lowest byte of its third word
			_, _, c = mix(a+word(block[:]), b+word(block[4:]), c+word(block[8:])<<8+uint32(len(text)))
			return termHash(c)
		}
		a, b, c = mix(a+word(block[:]), b+word(block[4:]), c+word(block[8:]))
	}
}
