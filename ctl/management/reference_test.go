package management

import (
	"regexp"
	"strings"
	"testing"

	"warren/integration/repository/recorded"
)

func TestReleasedRoutes(t *testing.T) {
	var names []string
	variable := regexp.MustCompile(`\{\w+\}`) // its name is not part of the API
	for _, e := range newAPI(t, nil).endpoints() {
		for _, m := range e.methods {
			names = append(names, m.verb+" "+variable.ReplaceAllString(e.path, "{}"))
		}
	}
	recorded.OnlyGrows(t, "testdata/released.txt", names)
}

func TestGeneratedEndpoints(t *testing.T) {
	table := recorded.Header("path below `/api/`", "methods")
	for _, e := range newAPI(t, nil).endpoints() {
		var methods []string
		for _, m := range e.methods {
			text := m.verb
			if m.right.vhost() {
				text += "°"
			}
			if tag := m.right.tag().String(); tag != "management" {
				text += " (" + tag + ")"
			}
			methods = append(methods, strings.TrimSuffix(text+": "+m.about, ": "))
		}
		table += recorded.Row("`"+e.path+"`", strings.Join(methods, ". "))
	}
	recorded.Section(t, "../../docs/reference/http-api.md", "endpoints", table)
}
