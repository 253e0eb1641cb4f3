package pcre

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyWhatPCRERefusesIsTooLarge(t *testing.T) {
	for pattern, refused := range map[string]bool{
		`(?:(?:()()()()){65535}){65535}`:               true,
		`(?:(?:()){4000}.)*`:                           false,
		`(?:(?:a?){1000}){1000}`:                       true,
		`()(?:\1{65535}){65535}`:                       true,
		`(?:(?=(?:(?=(.)*).)*).)*`:                     false,
		`a{65535}`:                                     false,
		`(?:ab){1000}`:                                 false,
		`^(?!amq\.)(([a-z]+\.){1,8}(\d+|x)?)+$`:        false,
		`^(` + strings.Repeat(`(a+)b|`, 5000) + `c)*$`: false,
	} {
		_, err := Translate(pattern)
		if tooLarge := strings.Contains(fmt.Sprint(err), "is too large"); tooLarge != refused || !refused && err != nil {
			t.Errorf("%.40s: got %v, want refused = %t", pattern, err, refused)
		}
	}
}
