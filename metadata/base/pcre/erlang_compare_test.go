//go:build compare

package pcre

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write Erlang's answers into "+recorded)

const script = `{ok, [Subjects|Patterns]} = file:consult(hd(init:get_plain_arguments())),
Digit = fun(S, R) -> case re:run(S, R, [{capture, none}]) of match -> $1; nomatch -> $0 end end,
[case re:compile(P) of
   {ok, R} -> io:format("~s~n", [[Digit(S, R) || S <- Subjects]]);
   {error, {Text, At}} -> io:format("error ~s ~b~n", [Text, At])
 end || P <- Patterns], halt().`

func binary(text string) string {
	return "<<" + strings.ReplaceAll(strings.Trim(fmt.Sprint([]byte(text)), "[]"), " ", ",") + ">>"
}

// erlangAnswers runs erl, which WARREN_ERL names if it is not on the path.
func erlangAnswers(t *testing.T, patterns []string) []string {
	var names []string
	for _, s := range subjects {
		names = append(names, binary(s))
	}
	var terms strings.Builder
	fmt.Fprintf(&terms, "[%s].\n", strings.Join(names, ","))
	for _, p := range patterns {
		fmt.Fprintf(&terms, "%s.\n", binary(p))
	}
	file := filepath.Join(t.TempDir(), "terms")
	if err := os.WriteFile(file, []byte(terms.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(cmp.Or(os.Getenv("WARREN_ERL"), "erl"), "-noshell", "-eval", script, "-extra", file).Output()
	answers := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	if err != nil || len(answers) != len(patterns) {
		t.Fatalf("erl: %v; %d answers to %d patterns", err, len(answers), len(patterns))
	}
	return answers
}

// randomPattern leaves out \R: by a fault of PCRE's optimiser, \R?. does not match a carriage return.
func randomPattern(r *rand.Rand) string {
	parts := strings.Fields(`a a b b A é . . ^ $ | | ( ( ) ) ) (?: (?i) (?-i) (?m) (?s) (?x) (?U) (?i: (?> (?= (?! (?<= (?<! (?<n> (?(1) (?#x)
		[ [ [^ ] ] ] - - : [:alpha:] [:^digit:] [:upper:] [[:<:]] * + ? ? {2} {0,1} {1,} {,2} { } # \ \Q \E \d \w \W \s \h \v \b \B \A \Z \z \N
		\K \1 \k<n> \g{-1} \8 \101 \x61 \xe9 \x{41} \n \_ \< \cA \p{L} \P{Lu} \pN 1 _`)
	parts = append(parts, " ")
	var b strings.Builder
	for range 1 + r.IntN(8) {
		b.WriteString(parts[r.IntN(len(parts))])
	}
	return b.String()
}

// A pattern that Warren accepts is one that Erlang accepts, and matches the same names.
func TestAgainstErlang(t *testing.T) {
	patterns, _ := recordedAnswers(t)
	if *update {
		var text strings.Builder
		for i, a := range erlangAnswers(t, patterns) {
			fmt.Fprintf(&text, "%s\t%s\n", patterns[i], a)
		}
		if err := os.WriteFile(recorded, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		patterns = append(patterns, randomPattern(r))
	}
	accepted, refused := 0, map[string]int{}
	for i, want := range erlangAnswers(t, patterns) {
		got, err := answer(t, patterns[i])
		switch {
		case err == nil && got != want:
			t.Errorf("%s\n got %s\nwant %s", patterns[i], got, want)
		case err == nil:
			accepted++
		case !strings.HasPrefix(want, "error"):
			text := err.(*Error).Text
			refused[text]++
			if refused[text] <= 3 {
				t.Logf("only Erlang accepts %s: %s", patterns[i], text)
			}
		}
	}
	t.Logf("both accept %d; Warren alone refuses %v", accepted, refused)
}
