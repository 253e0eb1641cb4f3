// Command build makes the files of a release: packages for Debian and Red Hat, archives, container images, a software bill of materials
// and checksums. It is a module of its own, so that its libraries are not the broker's.
//
// Two builds of one commit are equal, byte by byte: all times are that of the commit, and nothing of the machine gets in. Only the
// images change when Debian updates their shell.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// release is what is built, and from what.
type release struct {
	root    string // of the sources
	out     string // directory of the results
	version string // as git describe gives it, without the v
	commit  string
	time    time.Time // of the commit

	maintainer string // of the packages
}

// platform is one that Warren is built for.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "-" + p.arch }

func main() {
	r := release{}
	flag.StringVar(&r.root, "root", "..", "`directory` of the sources")
	flag.StringVar(&r.out, "out", "dist", "`directory` for the results; it is emptied first")
	flag.StringVar(&r.version, "version", "", "`version` of the release")
	flag.StringVar(&r.commit, "commit", "", "`commit` that is built")
	flag.StringVar(&r.maintainer, "maintainer", "", "the packager's `name and address`")
	seconds := flag.Int64("time", 0, "`time` of the commit, in seconds since 1970")
	platforms := flag.String("platforms", "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64", "`list` of platforms")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()
	if err := r.build(strings.Split(*platforms, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "packages:", err)
		os.Exit(1)
	}
}

func (r release) build(platforms []string) error {
	if r.version == "" {
		return errors.New("-version is missing")
	}
	if strings.ContainsAny(r.maintainer, "\r\n") {
		return errors.New("-maintainer must be one line, such as \"Name <address>\"")
	}
	work, err := os.MkdirTemp("", "warren-packages-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	if err := errors.Join(os.RemoveAll(r.out), os.MkdirAll(r.out, 0o755)); err != nil {
		return err
	}
	host := platform{runtime.GOOS, runtime.GOARCH}
	tool, err := r.compile(host, work)
	if err != nil {
		return err
	}
	docs, err := r.documents(tool, work)
	if err != nil {
		return err
	}
	var all []library
	for _, name := range platforms {
		var p platform
		var ok bool
		if p.os, p.arch, ok = strings.Cut(name, "/"); !ok {
			return fmt.Errorf("platform %q is not OS/ARCHITECTURE", name)
		}
		binary := tool
		if p != host {
			if binary, err = r.compile(p, work); err != nil {
				return err
			}
		}
		legal, err := r.licences(p, binary, work)
		if err != nil {
			return fmt.Errorf("licences for %s: %w", p, err)
		}
		inImages, err := r.pack(p, binary, docs, legal, work)
		if errors.Is(err, errNoDebian) {
			fmt.Fprintf(os.Stderr, "packages: %s: %v\n", p, err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		all = slices.Concat(all, legal.libraries, inImages)
	}
	if err := r.kubernetes(work); err != nil {
		return fmt.Errorf("chart: %w", err)
	}
	if err := r.bill(all); err != nil {
		return fmt.Errorf("software bill of materials: %w", err)
	}
	return r.checksums()
}

// pack makes all files for one platform, and returns what its images contain beside the binary.
func (r release) pack(p platform, binary string, docs []item, legal licences, work string) ([]library, error) {
	docs = slices.Concat(docs, legal.files)
	if err := r.archive(p, binary, docs); err != nil || p.os != "linux" {
		return nil, err
	}
	if err := r.linuxPackages(p, binary, docs, legal); err != nil {
		return nil, err
	}
	return r.images(p, binary, legal, filepath.Join(work, "image-"+p.String()))
}

// compile builds the binary for a platform.
func (r release) compile(p platform, work string) (string, error) {
	binary := filepath.Join(work, p.String(), "warren")
	values := fmt.Sprintf("-s -w -buildid= -X warren/ctl/command.Version=%s -X warren/ctl/command.Commit=%s", r.version, r.commit)
	cmd := r.goCommand(p, "build", "-trimpath", "-buildvcs=false", "-gcflags=all=-dwarf=false", "-ldflags", values, "-o", binary, "./ctl/warren")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build for %s: %w\n%s", p, err, out)
	}
	return binary, nil
}

// goCommand runs among the sources, for a platform.
func (r release) goCommand(p platform, args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Dir = r.root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch, "GOFLAGS=", "GOAMD64=v1")
	return cmd
}

// name is the path of a result: warren-VERSION-REST.
func (r release) name(rest string) string {
	return filepath.Join(r.out, "warren-"+r.version+"-"+rest)
}
