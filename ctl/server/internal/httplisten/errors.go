package httplisten

import (
	"log/slog"
	"strings"

	"warren/dataplane/base/network/certhint"
)

// serverErrors is the writer for the error log of net/http. Any client can cause most of those lines, so they are logged at debug level. A
// client certificate that has to be reissued gets a warning, since the client is not told why it was refused.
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
