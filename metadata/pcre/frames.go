package pcre

const (
	// maxFrames bounds the stack of a match on a name. A frame takes about a hundred bytes.
	maxFrames = 1 << 17
	// longestName is that of a queue, an exchange or a routing key, in bytes.
	longestName = 255
)

// frames estimates how many positions the engine keeps to return to: some whatever the name is, and some for each of
// its bytes. The engine has no limit of its own, and a counted group that matches nothing fills its stack without
// reading a byte. Both numbers stop growing just above maxFrames.
type frames struct{ fixed, perByte int64 }

func capped(n int64) int64 { return min(n, maxFrames+1) }

func (f frames) onName() int64 { return capped(f.fixed + f.perByte*longestName) }

// Frames estimates how many positions to return to a match on a subject of some bytes keeps.
func (t Translation) Frames(length int) int64 { return t.frames.fixed + t.frames.perByte*int64(length) }

// Fits reports whether a match on a subject of some bytes stays within the bound on memory. Any name of a queue does.
func (t Translation) Fits(length int) bool { return t.Frames(length) <= maxFrames }

// then is for two parts in a row. Each byte is read by one of them.
func (f frames) then(next frames) frames {
	return frames{capped(f.fixed + next.fixed), max(f.perByte, next.perByte)}
}

// or is for two branches, of which one is on the stack at a time.
func (f frames) or(other frames) frames {
	return frames{max(f.fixed, other.fixed), max(f.perByte, other.perByte)}
}

// repeated is for a quantifier on a part that matches length bytes, or a variable number.
func (f frames) repeated(length, least, most int) frames {
	round := f.fixed + 1
	switch {
	case length == 1 && f.fixed == 0, most == 0, most == 1: // a run of single characters takes one frame
		return frames{capped(round), f.perByte}
	case length > 0: // each round reads a byte
		return frames{capped(round), capped(f.perByte + round)}
	}
	return frames{capped(round * int64(max(least, 1))), capped(f.perByte + round)}
}
