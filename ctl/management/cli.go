package management

import (
	_ "embed"
	"net/http"
	"strings"
)

// rabbitmqadmin is a script with the commands and options of RabbitMQ's tool, which people and images download from the node.
//
//go:embed cli/rabbitmqadmin
var rabbitmqadmin string

// serveCLI serves the download of rabbitmqadmin below /cli, without a login. It reports whether it has handled the path.
func (a *API) serveCLI(w http.ResponseWriter, r *http.Request, path string) bool {
	switch path {
	case "/cli", "/cli/":
		http.Redirect(w, r, a.cfg.Path+"/cli/index.html", http.StatusMovedPermanently)
	case "/cli/index.html":
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		a.write(w, r, http.StatusOK, []byte(`<!DOCTYPE html><html lang="en"><head><meta charset="utf-8"><title>rabbitmqadmin</title></head><body>
<p>Download <a href="rabbitmqadmin">rabbitmqadmin</a>, make it executable, and run <code>rabbitmqadmin --help</code>. It needs Python 3.</p></body></html>`))
	case "/cli/rabbitmqadmin":
		w.Header().Set("Content-Type", "text/x-python; charset=utf-8")
		a.write(w, r, http.StatusOK, []byte(strings.Replace(rabbitmqadmin, "@VERSION@", a.version(), 1)))
	default:
		return false
	}
	return true
}
