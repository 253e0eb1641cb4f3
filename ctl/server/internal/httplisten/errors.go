package httplisten

import (
	"log/slog"
	"strings"

	"warren/dataplane/base/network/certhint"
)

// serverErrors logs the lines that net/http writes about its connections. Anybody can cause most of them, so they are for debugging.
// A client's certificate that has to be issued again gets a warning, since the client is not told the reason.
type serverErrors struct{ log *slog.Logger }

func (s serverErrors) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if remedy := certhint.Remedy(text, ""); remedy != "" {
		s.log.Warn("refused the certificate of an HTTP client", "error", text, "remedy", remedy)
	} else {
		s.log.Debug(text)
	}
	return len(line), nil
}
