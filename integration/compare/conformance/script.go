package conformance

import (
	"slices"
	"strings"
)

// Script is steps with their answers.
type Script struct {
	Title          string
	Steps, Answers []string
}

// String writes the title after "# ", and each step with the lines of its answer indented below it.
func (s Script) String() string {
	text := "# " + s.Title + "\n"
	for i, step := range s.Steps {
		text += step + "\n"
		if i < len(s.Answers) {
			text += "\t" + strings.ReplaceAll(s.Answers[i], "\n", "\n\t") + "\n"
		}
	}
	return text
}

// ParseScripts reads scripts that String wrote. Answers may be missing.
func ParseScripts(text string) (all []Script) {
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if title, ok := strings.CutPrefix(line, "# "); ok {
			all = append(all, Script{Title: title})
			continue
		}
		if line == "" || len(all) == 0 {
			continue
		}
		s := &all[len(all)-1]
		if answer, ok := strings.CutPrefix(line, "\t"); ok && len(s.Steps) > 0 {
			last := &s.Answers[len(s.Answers)-1]
			*last = strings.TrimPrefix(*last+"\n"+answer, "\n")
		} else {
			s.Steps, s.Answers = append(s.Steps, line), append(s.Answers, "")
		}
	}
	return all
}

// FirstDifference is the index of the first answer of Warren's that is not RabbitMQ's, or -1. Nothing counts from an internal error of
// RabbitMQ's on (541, or 500 from its HTTP API): Warren does not copy crashes.
func FirstDifference(rabbitMQ, warren []string) int {
	for i, want := range rabbitMQ {
		if strings.HasPrefix(want, "541 ") || want == "500" {
			break
		}
		if i >= len(warren) || warren[i] != want {
			return i
		}
	}
	return -1
}

// Shrink removes steps, and then fields of steps, for as long as the script still differs.
func Shrink(steps []string, differs func([]string) bool) []string {
	for size := len(steps) / 2; size > 0; size /= 2 {
		for end := len(steps); end > 0; end -= size {
			if fewer := slices.Delete(slices.Clone(steps), max(end-size, 0), end); differs(fewer) {
				steps = fewer
			}
		}
	}
	for i := range steps {
		words := strings.Fields(steps[i])
		for k := len(words) - 1; k > 0 && strings.Contains(words[k], "="); k-- {
			fewer, simpler := slices.Delete(slices.Clone(words), k, k+1), slices.Clone(steps)
			simpler[i] = strings.Join(fewer, " ")
			if differs(simpler) {
				steps, words = simpler, fewer
			}
		}
	}
	return steps
}
