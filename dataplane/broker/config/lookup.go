package config

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/xrash/smetrics"
)

// uncheckedByRabbitMQ matches the keys for which RabbitMQ accepts 0 or less at its start, although such a value is useless. Warren only
// warns of it.
var uncheckedByRabbitMQ = regexp.MustCompile(`^(` + strings.Join([]string{
	`heartbeat|channel_max|(ssl_)?handshake_timeout|management\.login_session_timeout`,
	`(mqtt|stomp)\.login_timeout|mqtt\.prefetch|.*tcp_listen_options\.(snd|rec)buf|trust_store\.refresh_interval`,
	`web_(mqtt|stomp)\.(ws_opts\.max_frame_size|(tcp|ssl)\.backlog)`,
	`auth_ldap\.timeout|auth_http\.(request|connection)_timeout|auth_oauth2\..*\.depth`,
}, "|") + `)$`)

// checkedOnlyInUse matches the keys of login services whose values RabbitMQ does not validate until it uses the service.
var checkedOnlyInUse = regexp.MustCompile(`^auth_(ldap\.(user_\w+_pattern|queries\..*)|http\.\w+_path|oauth2\.(issuer|jwks_ur[il]))$`)

// apply looks up a setting's key and sets its value. A foreign key, which RabbitMQ has and which has no effect here, gives a warning or is
// refused. An unknown key is an error.
func (p *parser) apply(s Setting) {
	parts := splitKey(s.Key)
	if k, wild, ok := p.find(parts); ok {
		switch err := k.set(p, wild, s.Value); {
		case err != nil && notPositive(s.Value) && uncheckedByRabbitMQ.MatchString(k.name):
			p.warn("%s has no effect: %v", k.name, err)
		case errors.Is(err, errEncrypted), err != nil && checkedOnlyInUse.MatchString(k.name):
			p.failIfUsed(s.Key, "%s: %w", clip(s.Key), err) // only a warning if nothing uses the key's group
		case err != nil:
			p.fail(fmt.Errorf("%s: %w", clip(s.Key), err))
		}
		return
	}
	if f, ok := findForeign(append(foreignKeys(), foreignSince4()...), parts); ok {
		p.setForeign(f, s)
		return
	}
	p.fail(fmt.Errorf("unknown key %q%s", safeKeyName(s.Key), p.suggest(parts)))
}

// applyQuoted applies a value in double quotes, and warns that the quotes are part of it. They are kept so that a password stays the same
// as in RabbitMQ.
func (p *parser) applyQuoted(s Setting) {
	const hint = "the quotation marks are part of the value, as in RabbitMQ; use single quotes ('…') or none"
	faults := len(p.errs)
	p.apply(s)
	if len(p.errs) == faults {
		p.warn("%s: %s", safeKeyName(s.Key), hint)
		return
	}
	p.errs[faults] = fmt.Errorf("%w; %s", p.errs[faults], hint)
}

// isKnownKey says whether RabbitMQ 3 or Warren has a key.
func (p *parser) isKnownKey(name string) bool {
	parts := splitKey(name)
	_, _, own := p.find(parts)
	_, theirs := findForeign(foreignKeys(), parts)
	return own || theirs
}

// find returns the key of the table that matches the segments of a name. wild is the segment that its "*" has matched.
func (p *parser) find(parts []string) (k key, wild string, ok bool) {
	for _, k := range p.table {
		if !strings.HasPrefix(k.name, parts[0]) {
			continue
		}
		if wild, ok := match(strings.Split(k.name, "."), parts); ok {
			return k, wild, true
		}
	}
	return key{}, "", false
}

// suggest names the known key that is nearest to a misspelt one, if there is one near enough.
func (p *parser) suggest(parts []string) string {
	name := strings.Join(parts, ".")
	if len(name) > 100 {
		return ""
	}
	best, distance := "", 4 // at most three edits
	for _, k := range p.table {
		candidate := k.name
		if before, ok := strings.CutSuffix(candidate, ".*"); ok && len(parts) > 1 {
			candidate = before + "." + parts[len(parts)-1]
		}
		if d := smetrics.WagnerFischer(name, candidate, 1, 1, 1); d < distance {
			best, distance = candidate, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", best)
}

// match compares the segments of a key with a pattern from the table. wild is the segment that "*" has matched.
func match(pattern, parts []string) (wild string, ok bool) {
	if len(pattern) != len(parts) {
		return "", false
	}
	for i, segment := range pattern {
		switch segment {
		case parts[i]:
		case "*":
			wild = parts[i]
		default:
			return "", false
		}
	}
	return wild, true
}
