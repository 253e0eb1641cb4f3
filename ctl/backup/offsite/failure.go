package offsite

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
)

// StoreError is a request that the object store has refused or not answered.
type StoreError struct {
	Request string // such as "upload s3://bucket/name"
	Cause   string // with the remedy
	Err     error
}

// Error implements error.
func (e *StoreError) Error() string { return fmt.Sprintf("cannot %s: %s", e.Request, e.Cause) }

// Unwrap returns the library's error.
func (e *StoreError) Unwrap() error { return e.Err }

func statusOf(err error) int { return minio.ToErrorResponse(err).StatusCode }

// mayPass reports whether a failed request may succeed if it is repeated.
func mayPass(err error) bool {
	if status := statusOf(err); status != 0 {
		return isFailing(status)
	}
	return !errors.As(err, new(*tls.CertificateVerificationError)) && !errors.Is(err, http.ErrSchemeMismatch)
}

// isFailing reports whether an HTTP status means that the store is failing or overloaded.
func isFailing(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}

// failure wraps the error of a request, if there is one, in a *StoreError.
func (b *Bucket) failure(verb, object string, err error) error {
	if err == nil {
		return nil
	}
	e := &StoreError{Request: verb + " " + b.url(object), Err: err}
	if answer := minio.ToErrorResponse(err); answer.StatusCode != 0 {
		e.Cause = fmt.Sprintf("%s (%s answered %d %.40q: %.200q)", b.explainAnswer(verb, answer), b.endpoint, answer.StatusCode, answer.Code, answer.Message)
	} else {
		e.Cause = b.explainSilence(err)
	}
	return e
}

// explainAnswer names the cause and the remedy of a store's refusal. The codes are those of Amazon, MinIO, Ceph and SeaweedFS.
func (b *Bucket) explainAnswer(verb string, answer minio.ErrorResponse) string {
	switch answer.Code {
	case "InvalidAccessKeyId":
		return "the store does not know the access key; check AWS_ACCESS_KEY_ID, and that AWS_ENDPOINT_URL names the right store"
	case "SignatureDoesNotMatch":
		return "the secret key is wrong; check AWS_SECRET_ACCESS_KEY"
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired":
		return "the temporary credentials are not valid; renew AWS_SESSION_TOKEN and its keys"
	case "RequestTimeTooSkewed":
		return "this machine's clock differs too much from the store's; set the clock"
	case "NoSuchBucket":
		return fmt.Sprintf("the store has no bucket %q; create it, or check its name and AWS_ENDPOINT_URL", b.name)
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "IllegalLocationConstraintException":
		return "the bucket is in another region; set or correct AWS_REGION"
	case "InvalidObjectState":
		return "the object is in an archive's storage class; have the store restore it first"
	case "BadDigest":
		return "the bytes changed on their way to the store; run the command again"
	}
	switch {
	case answer.StatusCode == http.StatusInsufficientStorage || strings.Contains(answer.Code, "Quota") || strings.Contains(answer.Code, "StorageFull"):
		return "the bucket is full; give it more room, because a push deletes pruned backups only after it has uploaded the newer ones"
	case answer.StatusCode == http.StatusForbidden || answer.StatusCode == http.StatusUnauthorized:
		return fmt.Sprintf("access is denied; check the credentials, and that they may %s objects in the bucket %q", verb, b.name)
	case isFailing(answer.StatusCode):
		return "the store is failing or overloaded; run the command again later"
	}
	return "the store refuses the request; check that AWS_ENDPOINT_URL names a store that speaks S3"
}

// explainSilence names the cause and the remedy of a request that got no answer in the S3 protocol.
func (b *Bucket) explainSilence(err error) string {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	network, isNetwork := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, errNoRole):
		return fmt.Sprintf("%v; give this machine or pod a role, or use AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Sprintf("the certificate of %s is not trusted (%v); check AWS_ENDPOINT_URL, or name its authority in AWS_CA_BUNDLE", b.endpoint, err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Sprintf("%s does not speak TLS; check the scheme and the port in AWS_ENDPOINT_URL", b.endpoint)
	case isNetwork && network.Timeout():
		return fmt.Sprintf("%s does not answer in time (%v); check the network and AWS_ENDPOINT_URL, and run the command again", b.endpoint, err)
	}
	return fmt.Sprintf("%s cannot be reached, or does not speak S3 (%v); check the network and AWS_ENDPOINT_URL", b.endpoint, err)
}
