package pcre

// This file estimates the memory that a match needs, so that a user's pattern cannot exhaust a node's memory. The parser builds the
// estimate from those of the pattern's parts, with the methods of frames. The subject is the text that a pattern is matched against.

const (
	// maxFrames limits the backtracking stack of a match. A frame is one position to return to, and takes about a hundred bytes.
	maxFrames = 5 << 17
	// longestName is the longest name of a queue or an exchange, and the longest routing key, in bytes.
	longestName = 255
	// fewFrames is the stack size up to which a closer estimate is not worth its cost.
	fewFrames = 1 << 12
	// maxCode is the compiled size of the largest pattern that RabbitMQ's PCRE accepts. groupCode is what a group adds to that size.
	maxCode, groupCode = 1 << 16, 6
)

// frames estimates the size of the engine's backtracking stack for a part of a pattern: fixed frames for any subject, and perByte more for
// each byte of the subject. The estimate is needed because the engine has no limit of its own, and a counted group that matches nothing
// fills its stack without reading a byte. All numbers saturate just above maxFrames.
type frames struct {
	fixed, perByte int64
	// lookaroundFrames counts the temporary frames of the largest lookaround, which frees them at its end.
	lookaroundFrames int64
	// code is a lower bound of the size to which PCRE compiles the part. PCRE repeats a group by copying it.
	code    int64
	isGroup bool
}

func capped(n int64) int64 { return min(n, maxFrames+1) }

// retained returns the frames that stay on the stack after matching a subject of length bytes.
func (f frames) retained(length int) int64 { return capped(f.fixed + f.perByte*int64(length)) }

// on returns the peak number of frames for a subject of length bytes.
func (f frames) on(length int) int64 { return capped(f.retained(length) + f.lookaroundFrames) }

// tooLarge reports whether a pattern is refused for its size: RabbitMQ would refuse it, and a match on the longest name would exceed
// maxFrames.
func (f frames) tooLarge() bool { return f.code > maxCode && f.on(longestName) > maxFrames }

// Frames estimates the size of the backtracking stack for a match on a subject of length bytes.
func (t Translation) Frames(length int) int64 {
	estimate := t.frames.on(length)
	if t.frames.lookaroundFrames == 0 || length <= longestName && estimate <= fewFrames {
		return estimate
	}
	p := newParser(t.pattern, length) // parsed again, because the stack of lookarounds is not linear in the length
	p.alternatives(options{})
	return p.lastFrames.on(length)
}

// FitsMemoryLimit reports whether a number of Frames is within the bound on memory.
func FitsMemoryLimit(frames int64) bool { return frames <= maxFrames }

// followedBy returns the estimate for two parts in sequence. Each byte is read by only one of them.
func (f frames) followedBy(next frames) frames {
	return frames{
		fixed: capped(f.fixed + next.fixed), perByte: max(f.perByte, next.perByte),
		lookaroundFrames: max(f.lookaroundFrames, next.lookaroundFrames), code: capped(f.code + next.code),
	}
}

// or returns the estimate for two alternatives, of which only one is on the stack at a time.
func (f frames) or(other frames) frames {
	both := f.followedBy(other)
	both.fixed = max(f.fixed, other.fixed)
	return both
}

// enclosed returns the estimate for a group around the branches that f describes.
func (f frames) enclosed() frames {
	group := f.followedBy(frames{fixed: 1, code: groupCode})
	group.isGroup = true
	return group
}

// lookedAround returns the estimate for a lookaround around f, on a subject of the given length. The bytes that a lookaround reads are read
// again after it, and its frames stay on the stack if it keeps captures.
func (f frames) lookedAround(subject int, keepsCaptures bool) frames {
	after := frames{fixed: 1, lookaroundFrames: f.on(subject), code: f.code}
	if keepsCaptures {
		after.fixed = f.retained(subject)
	}
	return after
}

// repeated returns the estimate for a quantifier on a part that matches length bytes; length may be variableLength.
func (f frames) repeated(length, least, most int) frames {
	if f.isGroup {
		f.code = capped(f.code * int64(max(least, most, 1)))
	}
	round := f.fixed + 1
	switch {
	case length == 1 && f.fixed == 0, most == 0, most == 1: // a run of single characters takes one frame
		f.fixed = capped(round)
	case length > 0: // each round reads a byte
		f.fixed, f.perByte = capped(round), capped(f.perByte+round)
	default:
		f.fixed, f.perByte = capped(round*int64(max(least, 1))), capped(f.perByte+round)
	}
	return f
}
