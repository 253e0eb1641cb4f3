package oauthtoken

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// maxDocument limits how many bytes of a provider's document are read.
const maxDocument = 1 << 20

// FetchDocument gets a JSON document from an OAuth 2 provider, such as its description or its keys, and decodes it into to.
func FetchDocument(ctx context.Context, client *http.Client, url string, to any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answered with status %d", request.URL.Redacted(), answer.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxDocument)).Decode(to); err != nil {
		return fmt.Errorf("read the answer of %s: %w", request.URL.Redacted(), err)
	}
	return nil
}
