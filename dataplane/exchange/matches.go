package exchange

import "strings"

// Matches reports whether a binding key of a topic exchange matches a routing key, as a Table with that one binding would.
func Matches(pattern, key string) bool {
	wanted, have := splitWords(pattern), splitWords(key)
	var afterHash, skipped wordList // where to resume if the last # has to consume one more word
	hashed := false
	for have.any {
		switch word, rest := wanted.cut(); {
		case wanted.any && word == "#":
			afterHash, skipped, hashed = rest, have, true
			wanted = rest
		case wanted.any && (word == "*" || word == have.first()):
			wanted = rest
			_, have = have.cut()
		case hashed:
			_, skipped = skipped.cut()
			wanted, have = afterHash, skipped
		default:
			return false
		}
	}
	for wanted.any && wanted.first() == "#" {
		_, wanted = wanted.cut()
	}
	return !wanted.any
}

// BeginsWithWildcard reports whether a binding key of a topic exchange matches any first word.
func BeginsWithWildcard(pattern string) bool {
	first := splitWords(pattern).first()
	return first == "#" || first == "*"
}

// wordList is a sequence of words that are separated by dots. any is false for an empty list, which differs from a list with one empty
// word.
type wordList struct {
	text string
	any  bool
}

func splitWords(text string) wordList { return wordList{text, text != ""} }

func (w wordList) cut() (first string, rest wordList) {
	first, rest.text, rest.any = strings.Cut(w.text, ".")
	return first, rest
}

func (w wordList) first() string {
	word, _ := w.cut()
	return word
}
