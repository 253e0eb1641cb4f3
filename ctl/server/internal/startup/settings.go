package startup

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"strings"

	"warren/ctl/admin/locate"
	"warren/ctl/server/launch"
	"warren/dataplane/broker"
	"warren/dataplane/broker/config"
)

// nextCookieVariable names the environment variable that gives a node in a container the cookie which is about to replace its own. The
// cookie is the secret that a cluster's nodes and tools share.
const nextCookieVariable = "WARREN_NEXT_COOKIE"

// FollowCookies sets cfg.Cookies so that the running node notices changes of its cookie files. A node on a simulated machine has no such
// files, and a recovery or a mere check of the configuration runs no node.
func FollowCookies(cfg *launch.Config) error {
	if cfg.Machine != nil || cfg.Recover != nil {
		return nil
	}
	next := strings.TrimSpace(os.Getenv(nextCookieVariable))
	if next != "" && len(next) < locate.MinCookie {
		return fmt.Errorf("%s has %d bytes; at least %d are needed", nextCookieVariable, len(next), locate.MinCookie)
	}
	if cfg.Check {
		return nil
	}
	cfg.Cookies = locate.FollowCookies(cfg.CookieFile, cfg.Cookie, []byte(next), cfg.Log).Current
	return nil
}

// CookieHash returns a hash by which two cookies can be compared without revealing them.
func CookieHash(cookie []byte) string {
	sum := sha256.Sum256(append([]byte("warren cookie\x00"), cookie...))
	return base64.StdEncoding.EncodeToString(sum[:16])
}

// RecoverCommand returns the command line with which an operator makes this node a cluster of its own, with the options that the node
// knows.
func RecoverCommand(cfg launch.Config) string {
	line := fmt.Sprintf("warren recover --node %s --data %s --cookie-file %s", cfg.Node, cfg.DataDir, cfg.CookieFile)
	if cfg.ConfigFile != "" {
		line += " --config " + cfg.ConfigFile
	}
	return line
}

// Settings converts the launch configuration into the broker's configuration.
func Settings(cfg launch.Config) broker.Config {
	return broker.Config{
		Config: cfg.Config, Node: cfg.Node, DataDir: cfg.DataDir, Cookie: cfg.Cookie, Version: cfg.Version,
		Log: cfg.Log, Machine: cfg.Machine,
		RecoverCommand: RecoverCommand(cfg), Features: cfg.Features, Cookies: cfg.Cookies, CookieKnown: cfg.CookieKnown,
		JournalFileSize: cfg.JournalFileSize, Flow: cfg.Flow,
	}
}

// OnlyOwnUsers says whether all logins are checked against the cluster's own users, and none against an external service.
func OnlyOwnUsers(cfg *config.Config) bool {
	for _, b := range cfg.Auth.Backends {
		if b.Authn != config.BackendInternal {
			return false
		}
	}
	return true
}
