package adopt

import (
	"strings"
	"testing"
)

// readerOf is a stream with a message for each letter. A dot is an offset without a message.
func readerOf(text string) *markReader {
	return &markReader{read: func(from int64, most int) (marks []mark, _ error) {
		for i := from; i < int64(len(text)) && len(marks) < min(most, headLength); i++ {
			if text[i] != '.' {
				marks = append(marks, mark{i, uint64(text[i])})
			}
		}
		return marks, nil
	}}
}

func TestStreamsAreComparedByTheirMessages(t *testing.T) {
	for _, row := range []struct{ name, source, destination, want string }{
		{"both are empty", "", "", ""},
		{"the first copy", "..cde", "", "cde"},
		{"equal", "abcdefghijklmnopqrstuvwxyz", "abcdefghijklmnopqrstuvwxyz", ""},
		{"the source has grown", "abcde", "abc", "de"},
		{"declared anew, and longer", "vwxyz", "abc", "vwxyz"},
		{"declared anew, and shorter", "z", "abc", "z"},
		{"declared anew, with the same last message", "xyc", "abc", "xy"},
		{"the destination has had a publisher", "abcdef", "abcXY", "def"},
		{"and becomes the source", "abcXYdefg", "abcdef", "XYg"},
		{"a copy was interrupted", "abcdef", "abcXYde", "f"},
		{"offsets without messages", "ab.cd.ef", "abcd", "ef"},
		{"equal messages are counted", "xxxxx", "xxYY", "xxx"},
		{"the source has lost its head", "..cdef", "abcd", "ef"},
		{"and all that they had in common", ".....fg", "abc", "fg"},
		{"whose rest has been copied", ".....fgh", "abcfg", "h"},
		{"removed messages do not stand for equal ones", ".....xxx", "xxx", "xxx"},
		{"equal messages at their offsets", "..xxxx", "xxxx", "xx"},
		{"the destination has lost its head", "abcdef", "..cd", "ef"},
		{"and has other offsets", "abfghijklmnopqrstuvw", ".....fghijklmnopqrstu", "vw"},
		{"a short head at other offsets outdates nothing", "abfghi", ".....fg", "abfghi"},
		{"nor does a heartbeat", "....abcTz", ".T", "abcTz"},
		{"not even at its offset", "aTbTcTz", "...T", "aTbTcTz"},
		{"unless it ends the stream", "aTbT", "...T", ""},
		{"one equal message does not outdate those before it", "abf", ".....fg", "ab"},
	} {
		d := compare(readerOf(row.source), readerOf(row.destination))
		counted := d.before(int64(len(row.source)))
		var got strings.Builder
		for i, letter := range row.source {
			if letter != '.' && d.lacks(int64(i)) {
				got.WriteRune(letter)
			}
		}
		if got.String() != row.want || counted != int64(len(row.want)) {
			t.Errorf("%s: %q is lacking, counted as %d; want %q", row.name, got.String(), counted, row.want)
		}
	}
}
