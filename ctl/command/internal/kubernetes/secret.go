// Package kubernetes is a minimal client of Kubernetes' API, with which the first pod of the Helm chart stores the secrets that it has
// generated, and a pod that stops notices an uninstall. The official client library is larger than the broker.
package kubernetes

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"
)

const (
	accountDir     = "/var/run/secrets/kubernetes.io/serviceaccount/"
	requestTimeout = 30 * time.Second
	maxAnswer      = 4 << 20 // a secret has at most 1 MiB
	maxAttempts    = 10
	fieldManager   = "warren"
)

var errConflict = errors.New("others keep changing it")

// Secret is a client for one Secret object on the Kubernetes API server.
type Secret struct {
	client     *http.Client
	url, token string
}

// object is the part of a secret that is read and patched. A patch fails if its version is outdated.
type object struct {
	Metadata metadata          `json:"metadata"`
	Data     map[string][]byte `json:"data,omitempty"`
}

type metadata struct {
	Version     string            `json:"resourceVersion"`
	Annotations map[string]string `json:"annotations,omitempty"`
	Owners      []map[string]any  `json:"managedFields,omitempty"`
}

// SecretOfPod is a secret in the namespace of this process's pod, reached with the pod's service account.
func SecretOfPod(name string, getenv func(string) string) (Secret, error) {
	files := map[string]string{}
	for _, file := range []string{"token", "ca.crt", "namespace"} {
		content, err := os.ReadFile(accountDir + file)
		if err != nil {
			return Secret{}, fmt.Errorf("this is not a pod with a service account: %w", err)
		}
		files[file] = string(content)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(files["ca.crt"]))
	server := net.JoinHostPort(getenv("KUBERNETES_SERVICE_HOST"), getenv("KUBERNETES_SERVICE_PORT"))
	return Secret{
		client: &http.Client{Timeout: requestTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
		url:    "https://" + server + "/api/v1/namespaces/" + files["namespace"] + "/secrets/" + url.PathEscape(name),
		token:  files["token"],
	}, nil
}

// Fill adds the keys that the secret lacks, and returns their names. An empty value is replaced by a random one. If several pods call Fill
// at once, the first one wins. The annotation "warren/KEY: generated" tells the chart to leave a key alone.
func (s Secret) Fill(ctx context.Context, values map[string][]byte) (added []string, err error) {
	for range maxAttempts {
		now, err := s.send(ctx, http.MethodGet, nil)
		if err != nil {
			return added, err
		}
		patch := nextPatch(now, values)
		if patch == nil {
			return added, nil
		}
		_, err = s.send(ctx, http.MethodPatch, patch)
		if err == nil {
			added = append(added, slices.Sorted(maps.Keys(patch.Data))...)
		} else if !errors.Is(err, errConflict) {
			return added, err
		}
	}
	return added, errConflict
}

// nextPatch returns the next patch for Fill, or nil when none is needed. The first patch adds the missing keys. The second gives up the
// ownership of those fields, by removing this client from managedFields. If an operator later set another cookie with a server-side apply,
// Kubernetes would otherwise refuse that as a conflict with this client.
func nextPatch(now object, values map[string][]byte) *object {
	patch := &object{metadata{Version: now.Metadata.Version, Annotations: map[string]string{}}, map[string][]byte{}}
	for key, value := range values {
		if len(now.Data[key]) > 0 {
			continue
		}
		if len(value) == 0 {
			value = []byte(rand.Text())
		}
		patch.Data[key] = value
		patch.Metadata.Annotations["warren/"+key] = "generated"
	}
	if len(patch.Data) > 0 {
		return patch
	}
	others := slices.DeleteFunc(slices.Clone(now.Metadata.Owners), func(o map[string]any) bool { return o["manager"] == fieldManager })
	if len(others) == 0 || len(others) == len(now.Metadata.Owners) {
		return nil
	}
	patch.Metadata.Owners = others
	return patch
}

// send reads or patches the secret, and returns its current content. It returns errConflict if the patch is based on an outdated version.
func (s Secret) send(ctx context.Context, method string, patch *object) (answer object, _ error) {
	var body bytes.Buffer
	if patch != nil {
		if err := json.NewEncoder(&body).Encode(patch); err != nil {
			return answer, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, s.url+"?fieldManager="+fieldManager, &body)
	if err != nil {
		return answer, err
	}
	request.Header.Set("Authorization", "Bearer "+s.token)
	request.Header.Set("Content-Type", "application/merge-patch+json")
	response, err := s.client.Do(request)
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(response.Body, maxAnswer))
	switch response.StatusCode {
	case http.StatusOK:
		err = decoder.Decode(&answer)
		return answer, err
	case http.StatusConflict:
		return answer, errConflict
	}
	var failure struct{ Message string }
	_ = decoder.Decode(&failure) // the status alone will do
	return answer, fmt.Errorf("the API server answers %s: %s", response.Status, failure.Message)
}
