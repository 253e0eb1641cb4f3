package config

import (
	"fmt"
	"strings"
)

// ParseNodeMap parses a mapping from the node names in imported definitions to this cluster's nodes: pairs OLD=NEW, separated by commas or
// spaces. An empty text maps nothing.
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
