package offsite

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"

	"warren/ctl/backup/archive"
	"warren/metadata/base/retry"
)

// This file has the requests that the package makes: put, get, list, delete, and the question for the region.

// sumHeader holds the SHA-256 sum of an object's bytes.
const sumHeader = "X-Amz-Meta-Sha256"

// Bucket is a prefix in a bucket. Its objects are named without the prefix.
type Bucket struct {
	client                 *minio.Core
	transport              *http.Transport
	endpoint, name, prefix string
	// unconditional makes uploads omit the header If-None-Match. It is set when the store answers that header with status 501.
	unconditional atomic.Bool
}

// String returns the URL of the prefix.
func (b *Bucket) String() string { return strings.TrimSuffix(b.url(""), "/") }

func (b *Bucket) url(object string) string { return "s3://" + b.name + "/" + b.prefix + object }

// Close closes the connections to the store.
func (b *Bucket) Close() { b.transport.CloseIdleConnections() }

var errExists = errors.New("the object exists")

// put creates an object with one request, so the object is either whole or absent. The store checks the MD5 sum. Errors: errExists,
// *StoreError, and those of reading the body.
func (b *Bucket) put(ctx context.Context, object string, body io.ReadSeeker, m *meter) error {
	forStore, forVerify := md5.New(), sha256.New()
	size, err := io.Copy(io.MultiWriter(forStore, forVerify), body)
	if err != nil {
		return err
	}
	send := func(conditional bool) error {
		o := minio.PutObjectOptions{
			UserMetadata:         map[string]string{sumHeader: hex.EncodeToString(forVerify.Sum(nil))},
			DisableContentSha256: true, // the signature covers the MD5 sum, so the body need not be hashed once more
		}
		if conditional {
			o.SetMatchETagExcept("*")
		}
		seekable := struct { // the library rewinds the body before each attempt
			io.Reader
			io.Seeker
		}{m.throttled(ctx, body), body}
		_, err := b.client.PutObject(ctx, b.name, b.prefix+object, seekable, size, base64.StdEncoding.EncodeToString(forStore.Sum(nil)), "", o)
		return err
	}
	err = send(!b.unconditional.Load())
	if statusOf(err) == http.StatusNotImplemented {
		b.unconditional.Store(true)
		err = send(false)
	}
	if statusOf(err) == http.StatusPreconditionFailed {
		return errExists
	}
	return b.failure("upload", object, err)
}

// get calls read with an object's bytes and its recorded sum. If the download breaks off, get calls read again from the start. Errors:
// *archive.DamageError for a missing object, *StoreError, and those of read.
func (b *Bucket) get(ctx context.Context, object string, m *meter, read func(body io.Reader, sum string) error) error {
	for attempt := 1; ; attempt++ {
		body, _, header, err := b.client.GetObject(ctx, b.name, b.prefix+object, minio.GetObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return &archive.DamageError{File: b.url(object), Err: fs.ErrNotExist}
		} else if err != nil {
			return b.failure("download", object, err)
		}
		d := &download{body: m.throttled(ctx, body)}
		err = read(d, header.Get(sumHeader))
		_ = body.Close() // the body was only read
		if d.broken == nil {
			return err
		}
		if attempt == attempts || ctx.Err() != nil {
			return b.failure("download", object, d.broken)
		}
	}
}

// download remembers that a response broke off, which a reader further up could mistake for a damaged object.
type download struct {
	body   io.Reader
	broken error
}

var errBrokenOff = errors.New("the download broke off")

func (d *download) Read(b []byte) (int, error) {
	n, err := d.body.Read(b)
	if err != nil && err != io.EOF {
		d.broken = err
		return n, errBrokenOff
	}
	return n, err
}

// findRegion asks the store for the bucket's region, unless AWS_REGION names it. The library would ask by itself before the first request,
// but would not repeat the question after a failure.
func (b *Bucket) findRegion(ctx context.Context) error {
	pause := retry.Backoff{First: minio.DefaultRetryUnit, Max: minio.DefaultRetryCap}
	for attempt := 1; ; attempt++ {
		_, err := b.client.GetBucketLocation(ctx, b.name)
		if err == nil || attempt == attempts || !mayPass(err) || !pause.Wait(ctx) {
			return b.failure("list", "", err)
		}
	}
}

// list adds the sizes of the objects in a folder, such as "data/", to sizes.
func (b *Bucket) list(ctx context.Context, folder string, sizes map[string]int64) error {
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + folder, FetchOwner: new(false)}) {
		if o.Err != nil {
			return b.failure("list", folder, o.Err)
		}
		if !strings.HasSuffix(o.Key, "/") {
			sizes[strings.TrimPrefix(o.Key, b.prefix)] = o.Size
		}
	}
	return ctx.Err() // the library ends a cancelled listing without an error
}

func (b *Bucket) delete(ctx context.Context, object string) error {
	err := b.client.RemoveObject(ctx, b.name, b.prefix+object, minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return b.failure("delete", object, err)
}

// damage returns the error for an object that is not what was uploaded.
func (b *Bucket) damage(object, format string, args ...any) error {
	return &archive.DamageError{File: b.url(object), Err: fmt.Errorf(format, args...)}
}

func isDamage(err error) bool { return errors.As(err, new(*archive.DamageError)) }
