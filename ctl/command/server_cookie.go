package command

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
)

// erlangCookie returns the cookie (the cluster's shared secret) that RabbitMQ's Erlang runtime would use, and its source, which is empty if
// there is none. It ignores the file's mode, because container engines mount secrets readable by all users.
func erlangCookie(env Env) (secret, source string, err error) {
	secret, source = config.CookieArgument(env.Getenv)
	if source == "" {
		secret, source = env.bitnami.Cookie()
	}
	if layout, inImage := volume.DetectLayout(env.Getenv); source == "" && inImage {
		content, err := textfile.Read(layout.CookieFile())
		if errors.Is(err, os.ErrNotExist) {
			return "", "", nil
		} else if err != nil {
			return "", layout.CookieFile(), fmt.Errorf("%w; make it a file that user %d can read, or remove it", err, os.Getuid())
		}
		secret, source = strings.TrimSpace(string(content)), layout.CookieFile()
	}
	if source == "" {
		return "", "", nil
	}
	return secret, source, checkCookie(source, secret)
}

// checkCookie is locate.CheckCookie for a source that need not be a file.
func checkCookie(source, secret string) error {
	if err := locate.CheckCookie(source, []byte(secret)); err != nil {
		return fmt.Errorf("%s: %w", source, errors.Unwrap(err))
	}
	return nil
}

// givenCookie returns the cookie that replaces the node's stored one at this start, or "" if none does. RABBITMQ_ERLANG_COOKIE always
// replaces it. A cookie from erlangCookie is used only by a new node, because an existing member that switched to it would be cut off from
// its cluster. unused is a warning about an ignored cookie.
func givenCookie(s launch.Config, env Env) (secret, unused string, err error) {
	secret = env.Getenv(cookieVariable)
	if secret != "" {
		return secret, "", checkCookie(cookieVariable, secret)
	}
	secret, source, err := erlangCookie(env)
	own, ofOwn := locate.ReadCookie(s.CookieFile) // the stored cookie, and the error of reading it
	id, _ := datadir.ReadIdentity(s.DataDir)      // the node's start reports an unreadable identity
	// A node that began with an empty directory and has no cluster yet counts as new, even if that directory has a cookie already.
	stillForming := id.Fresh && id.Cluster == "" && filepath.Dir(s.CookieFile) == s.DataDir
	switch {
	case source == "", err == nil && secret == string(own):
		return "", "", nil
	case !errors.Is(ofOwn, os.ErrNotExist) && !stillForming:
		return "", fmt.Sprintf("the cookie of %s has no effect: the node keeps the one in %s; %s would replace that",
			source, s.CookieFile, cookieVariable), nil
	case err == nil:
		return secret, "", nil
	// From here on the node is new, and the offered cookie is unreadable or invalid. A node without configured peers can do without it,
	// unless the cookie's file cannot be read and the node has stored none.
	case errors.Is(ofOwn, os.ErrNotExist) && errors.As(err, new(*os.PathError)):
		return "", "", fmt.Errorf("the node cannot read the cookie that it is to keep: %w", err)
	case len(s.Config.Peers) == 0:
		return "", fmt.Sprintf("the node makes a cookie of its own, so no other can join it until %s replaces that: %v",
			cookieVariable, err), nil
	}
	return "", "", fmt.Errorf("the node needs its cluster's cookie: %w", err)
}

// loadOrCreateCookie sets s.Cookie, and generates a cookie if the node has none. A cookie from the environment is also written to the node's cookie
// file, because the tools read it there.
func loadOrCreateCookie(s *launch.Config, env Env) error {
	given, unused, err := givenCookie(*s, env)
	if err != nil {
		return configError(err)
	} else if unused != "" {
		s.Log.Warn(unused)
	}
	_, err = os.Stat(s.CookieFile)
	s.CookieKnown = err == nil || given != "" // false if this start generates the cookie
	s.CookieFromVariable = env.Getenv(cookieVariable) != ""
	if given != "" {
		s.Cookie, err = locate.SetCookie(s.CookieFile, []byte(given))
	} else {
		s.Cookie, err = locate.EnsureCookie(s.CookieFile)
	}
	if about, _ := os.Stat(s.CookieFile); about != nil && about.Mode().Perm()&0o007 != 0 && err == nil { // see locate.IgnoresModes
		s.Log.Warn("the file system ignores modes, so every user of this host can read the cookie; "+
			"to prevent that, mount the share with the node's uid, file_mode=0600 and dir_mode=0700", "file", s.CookieFile)
	}
	// The mark cannot be dropped, because the other nodes of a running cluster may have it in their cookies too.
	if !bytes.Equal(textfile.Decode(s.Cookie), s.Cookie) {
		s.Log.Warn("the cookie has a byte order mark, which counts as part of it; nodes and tools need a copy of this very file",
			"file", s.CookieFile)
	}
	return err
}

// readCookieOnly is loadOrCreateCookie without writing any file. It clears s.CookieKnown if the start would generate a cookie.
func readCookieOnly(s *launch.Config, env Env) error {
	s.CookieKnown = true
	given, _, err := givenCookie(*s, env)
	if err != nil {
		return err
	}
	if given != "" {
		s.Cookie = []byte(strings.TrimSpace(given))
		return nil
	}
	if s.Cookie, err = locate.ReadCookie(s.CookieFile); errors.Is(err, os.ErrNotExist) {
		s.CookieKnown = false
		return nil
	}
	return err
}

// volumeCookie implements Dialer.LastCookie: it reads the cookie from the container's volume or environment. It is needed because no node
// is registered in a container that is read-only or runs only tools.
func volumeCookie(node string, env Env) (secret []byte, source string) {
	if layout, inImage := volume.DetectLayout(env.Getenv); inImage {
		file := filepath.Join(layout.DataDir(node), locate.CookieName)
		if own, err := locate.ReadCookie(file); err == nil {
			return own, file
		}
	}
	if text, source, err := erlangCookie(env); err == nil {
		return []byte(text), source
	}
	return nil, ""
}

// nodeCookieFile returns the file from which a tool takes the node's cookie, or "" if there is none. The file belongs to the node's user.
func nodeCookieFile(env Env, node Target) string {
	if env.CookieFile != nil {
		if file, err := env.CookieFile(node); err == nil {
			return file
		}
	}
	if layout, inImage := volume.DetectLayout(env.Getenv); inImage {
		return filepath.Join(layout.DataDir(node.Node), locate.CookieName)
	}
	return ""
}
