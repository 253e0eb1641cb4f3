package management

import (
	"regexp"
	"testing"

	"warren/integration/recorded"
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
	table := "| path below `/api/` | method | tag | |\n| --- | --- | --- | --- |\n"
	for _, e := range newAPI(t, nil).endpoints() {
		for _, m := range e.methods {
			right := m.right.tag().String()
			if m.right.vhost() {
				right += ", permissions in the virtual host"
			}
			table += recorded.Row("`"+e.path+"`", m.verb, right, m.about)
		}
	}
	recorded.Section(t, "../../docs/http-api.md", "endpoints", table)
}
