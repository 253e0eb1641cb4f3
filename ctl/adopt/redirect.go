package adopt

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"warren/metadata/parameter"
)

const maxRedirects = 10

// followRedirect is the CheckRedirect function of the client for RabbitMQ's HTTP API. After 301, 302 and 303, net/http would repeat a
// modifying request as a GET, which succeeds and changes nothing. So followRedirect restores the method and the body, provided that the new
// address names the same object.
func followRedirect(next *http.Request, before []*http.Request) error {
	first := before[0]
	if len(before) >= maxRedirects {
		return errors.New("it redirects in a circle")
	}
	if first.Method == http.MethodGet {
		return nil
	}
	_, object, _ := strings.Cut(first.URL.EscapedPath(), "/api/")
	if !strings.HasSuffix(next.URL.EscapedPath(), "/api/"+object) || first.URL.Scheme == "https" && next.URL.Scheme != "https" {
		return fmt.Errorf("it redirects with %s to %s, where the change cannot follow; name the API's own address",
			next.Response.Status, parameter.Redact(next.URL.String()))
	}
	body, err := first.GetBody()
	if err != nil {
		return fmt.Errorf("repeat the request after a redirect: %w", err)
	}
	next.Method, next.Body, next.GetBody, next.ContentLength = first.Method, body, first.GetBody, first.ContentLength
	next.Header.Set("Content-Type", first.Header.Get("Content-Type"))
	return nil
}
