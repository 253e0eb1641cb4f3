package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"
)

//go:embed static
var static embed.FS

// file is one static file of the console, ready to be sent. kind is its content type.
type file struct {
	kind       string
	plain      []byte
	compressed []byte
	tag        string // hash of the content, for the ETag
}

// files loads and compresses the embedded files on first use, and returns them by path.
var files = sync.OnceValues(func() (map[string]*file, error) {
	all := map[string]*file{}
	err := fs.WalkDir(static, "static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := static.ReadFile(name)
		if err != nil {
			return err
		}
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		if _, err := z.Write(content); err != nil {
			return err
		}
		if err := z.Close(); err != nil {
			return err
		}
		all[strings.TrimPrefix(name, "static/")] = &file{kindOf(name), content, b.Bytes(), fmt.Sprintf("%x", sha256.Sum256(content))[:16]}
		return nil
	})
	return all, err
})

// kindOf returns a file's content type. That of JavaScript is fixed, because the system's list of types may be wrong.
func kindOf(name string) string {
	if path.Ext(name) == ".js" {
		return "text/javascript; charset=utf-8"
	}
	return mime.TypeByExtension(path.Ext(name))
}

// New returns a handler that serves the console's files below prefix (empty, or such as /warren), and passes all other requests to api.
// headers are added to the responses with those files.
func New(prefix string, headers map[string]string, api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, below := strings.CutPrefix(r.URL.Path, prefix+"/")
		if !below && r.URL.Path == prefix {
			http.Redirect(w, r, prefix+"/", http.StatusMovedPermanently)
			return
		}
		if name == "" {
			name = "index.html"
		}
		all, err := files()
		f := all[name]
		if err != nil || !below || f == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
			api.ServeHTTP(w, r)
			return
		}
		for name, value := range headers {
			w.Header().Set(name, value)
		}
		f.serve(w, r)
	})
}

// serve sends the file, unless the browser has it cached. Browsers must revalidate each time, so that they never mix files of two versions.
func (f *file) serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("Cache-Control", "no-cache")
	h.Set("Vary", "Accept-Encoding")
	content, tag := f.plain, f.tag
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		content, tag = f.compressed, f.tag+"-gzip"
	}
	h.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
}
