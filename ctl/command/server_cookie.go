package command

import (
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

// erlangCookie is the cookie that RabbitMQ's runtime would take, and where it is from. source is empty if there is none.
// The file's mode does not count, since engines mount secrets for all of a container's users.
func erlangCookie(env Env) (secret, source string, err error) {
	secret, source = config.CookieArgument(env.Getenv)
	if source == "" {
		secret, source = env.bitnami.Cookie()
	}
	if layout, inImage := volume.Of(env.Getenv); source == "" && inImage {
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

// givenCookie is the secret that replaces the node's own at this start; "" if none does. Erlang's cookie only seeds a
// node: a member that took it would be cut off from the others. unused says why it has no effect.
func givenCookie(s launch.Config, env Env) (secret, unused string, err error) {
	secret = env.Getenv(cookieVariable)
	if secret != "" {
		return secret, "", checkCookie(cookieVariable, secret)
	}
	secret, source, err := erlangCookie(env)
	own, ofOwn := locate.ReadCookie(s.CookieFile)
	id, _ := datadir.ReadIdentity(s.DataDir) // the start reports one that cannot be read
	stillForming := id.Fresh && id.Cluster == "" && filepath.Dir(s.CookieFile) == s.DataDir
	switch {
	case source == "", err == nil && secret == string(own):
		return "", "", nil
	case !errors.Is(ofOwn, os.ErrNotExist) && !stillForming:
		return "", fmt.Sprintf("the cookie of %s has no effect: the node keeps the one in %s; %s would replace that",
			source, s.CookieFile, cookieVariable), nil
	case err == nil:
		return secret, "", nil
	case errors.Is(ofOwn, os.ErrNotExist) && errors.As(err, new(*os.PathError)):
		return "", "", fmt.Errorf("the node cannot read the cookie that it is to keep: %w", err)
	case len(s.Config.Peers) == 0:
		return "", fmt.Sprintf("the node makes a cookie of its own, so no other can join it until %s replaces that: %v",
			cookieVariable, err), nil
	}
	return "", "", fmt.Errorf("the node needs its cluster's cookie: %w", err)
}

// takeCookie gives the node its cookie. One that is given is written to the node's file first, since tools read that.
func takeCookie(s *launch.Config, env Env) error {
	given, unused, err := givenCookie(*s, env)
	if err != nil {
		return configError(err)
	} else if unused != "" {
		s.Log.Warn(unused)
	}
	_, err = os.Stat(s.CookieFile)
	s.CookieKnown = err == nil || given != ""
	if given != "" {
		s.Cookie, err = locate.SetCookie(s.CookieFile, []byte(given))
	} else {
		s.Cookie, err = locate.EnsureCookie(s.CookieFile)
	}
	return err
}

// peekCookie is takeCookie without its writing. It leaves the cookie unknown if the start would make one.
func peekCookie(s *launch.Config, env Env) error {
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

// volumeCookie is Dialer.LastCookie. No node is registered in a container that only runs tools, or is read-only.
func volumeCookie(node string, env Env) (secret []byte, source string) {
	if layout, inImage := volume.Of(env.Getenv); inImage {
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
