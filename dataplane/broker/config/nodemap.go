package config

import (
	"fmt"
	"strings"
)

// ParseNodeMap reads which nodes of this cluster take the places of others: OLD=NEW, separated by commas or spaces. "" is none.
func ParseNodeMap(text string) (map[string]string, error) {
	nodes := map[string]string{}
	for _, pair := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		from, to, ok := strings.Cut(pair, "=")
		if !ok || from == "" || to == "" {
			return nil, fmt.Errorf("%q is not a node mapping: write OLD=NEW", clip(pair))
		}
		nodes[from] = to
	}
	return nodes, nil
}
