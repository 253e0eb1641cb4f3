package pcre

const (
	// maxFrames bounds the stack of a match. A frame takes about a hundred bytes.
	maxFrames = 5 << 17
	// longestName is that of a queue, an exchange or a routing key, in bytes.
	longestName = 255
	// fewFrames are not worth a closer estimate.
	fewFrames = 1 << 12
	// maxCode is the size of the largest pattern that RabbitMQ's PCRE compiles, and groupCode what a group adds to it.
	maxCode, groupCode = 1 << 16, 6
)

// frames estimates how many positions the engine keeps to return to: some whatever the subject is, and some for each of
// its bytes. The engine has no limit of its own, and a counted group that matches nothing fills its stack without
// reading a byte. All numbers stop growing just above maxFrames.
type frames struct {
	fixed, perByte int64
	// passing are those of the largest lookaround, which gives them back at its end.
	passing int64
	// code is at most the size that PCRE compiles the part to. PCRE repeats a group by copying it.
	code    int64
	isGroup bool
}

func capped(n int64) int64 { return min(n, maxFrames+1) }

func (f frames) kept(length int) int64 { return capped(f.fixed + f.perByte*int64(length)) }

func (f frames) on(length int) int64 { return capped(f.kept(length) + f.passing) }

// tooLarge is true for a pattern that RabbitMQ refuses, unless it can be matched on any name all the same.
func (f frames) tooLarge() bool { return f.code > maxCode && f.on(longestName) > maxFrames }

// Frames estimates how many positions to return to a match on a subject of some bytes keeps.
func (t Translation) Frames(length int) int64 {
	estimate := t.frames.on(length)
	if t.frames.passing == 0 || length <= longestName && estimate <= fewFrames {
		return estimate
	}
	p := newParser(t.pattern, length) // what lookarounds take is not linear in the length
	p.alternatives(options{})
	return p.last.on(length)
}

// Fits reports whether a number of Frames is within the bound on memory.
func Fits(frames int64) bool { return frames <= maxFrames }

// then is for two parts in a row. Each byte is read by one of them.
func (f frames) then(next frames) frames {
	return frames{
		fixed: capped(f.fixed + next.fixed), perByte: max(f.perByte, next.perByte),
		passing: max(f.passing, next.passing), code: capped(f.code + next.code),
	}
}

// or is for two branches, of which one is on the stack at a time.
func (f frames) or(other frames) frames {
	both := f.then(other)
	both.fixed = max(f.fixed, other.fixed)
	return both
}

// enclosed is for the branches of a group.
func (f frames) enclosed() frames {
	group := f.then(frames{fixed: 1, code: groupCode})
	group.isGroup = true
	return group
}

// lookedAround is for a lookaround in a subject of some bytes. What it has read is read again, and its captures may stay.
func (f frames) lookedAround(subject int, keepsCaptures bool) frames {
	after := frames{fixed: 1, passing: f.on(subject), code: f.code}
	if keepsCaptures {
		after.fixed = f.kept(subject)
	}
	return after
}

// repeated is for a quantifier on a part that matches length bytes, or a variable number.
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
