package node

import (
	"fmt"
	"os"
	"strings"

	"warren/ctl/launch"
	"warren/ctl/locate"
)

// nextCookieVariable gives a node in a container the cookie that is about to replace its own.
const nextCookieVariable = "WARREN_NEXT_COOKIE"

// followCookies has the node follow its cookie's files. A node on a simulated machine has none.
func followCookies(cfg *launch.Config) error {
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
