package configured

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/network/certhint"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
)

const (
	// fetchTimeout bounds the download of definitions.
	fetchTimeout = 2 * time.Minute
	maxRedirects = 10
)

// fetchDefinitions downloads the definitions from definitions.https.url, if that is set.
func fetchDefinitions(ctx context.Context, from config.DefinitionsServer) ([]admin.Definition, error) {
	if from.URL == "" {
		return nil, nil
	}
	text, err := download(ctx, from)
	if quoting := (*url.Error)(nil); errors.As(err, &quoting) { // leave out the URL, whose query may hold a token
		err = quoting.Err
	}
	var all []admin.Definition
	if err == nil {
		all, err = definitions.Parse(text)
	}
	if err != nil {
		return nil, fmt.Errorf("definitions.https.url: fetch %v: %w", from, err)
	}
	return all, nil
}

// download returns the body of the server's answer. It follows no redirect from HTTPS to plain HTTP.
func download(ctx context.Context, from config.DefinitionsServer) ([]byte, error) {
	secure, err := clienttls.OpenService("definitions.tls", from.TLS, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	client := http.Client{
		Timeout: fetchTimeout, Transport: &http.Transport{TLSClientConfig: secure.Config(), DisableKeepAlives: true},
		CheckRedirect: func(next *http.Request, before []*http.Request) error {
			if len(before) > maxRedirects || before[0].URL.Scheme == "https" && next.URL.Scheme != "https" {
				return errors.New("the server redirects too often, or to an address without TLS")
			}
			return nil
		},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from.URL, nil)
	if err != nil {
		return nil, err
	}
	answer, err := client.Do(request)
	if err != nil {
		return nil, certhint.Explain(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode/100 != 2 {
		return nil, fmt.Errorf("the server answers with the status %d", answer.StatusCode)
	}
	return textfile.ReadAll(answer.Body, "the answer", admin.MaxDefinitions)
}
