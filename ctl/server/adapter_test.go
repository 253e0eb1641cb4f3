package server

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strconv"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/server/internal/recorder"
	"warren/ctl/server/launch"
)

// requests returns the names of the requests that package admin declares: its constants of the types Action, Query and List.
func requests(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob("../admin/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			spec, ok := n.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 {
				return true
			}
			var kind ast.Expr
			switch typ := spec.Type.(type) {
			case *ast.IndexExpr:
				kind = typ.X
			case *ast.IndexListExpr:
				kind = typ.X
			}
			value, ok := spec.Values[0].(*ast.BasicLit)
			if id, generic := kind.(*ast.Ident); ok && generic && (id.Name == "Action" || id.Name == "Query" || id.Name == "List") {
				name, err := strconv.Unquote(value.Value)
				if err != nil {
					t.Fatal(err)
				}
				names = append(names, name)
			}
			return true
		})
	}
	return names
}

func TestEveryRequestIsAnswered(t *testing.T) {
	node := newApplication(launch.Config{}, nil, recorder.New(launch.Config{})).self.(*admin.Handlers)
	all := requests(t)
	if len(all) < 70 {
		t.Errorf("only %d requests were found", len(all))
	}
	for _, name := range all {
		if !node.Handles(name) {
			t.Errorf("package admin declares the request %s, but a node has no handler for it", name)
		}
	}
}
