package management

import (
	"crypto/rand"
	"encoding/base64"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// nodeEndpoints returns miscellaneous paths: password hashing, the node's settings, tracing, and paths of RabbitMQ that do not apply to
// Warren.
func nodeEndpoints() []endpoint {
	noETS := get(monitor, "refused: there are no Erlang tables", (*request).refuseETS)
	reset := remove(admins, "does nothing: there is no statistics database", (*request).startVHost) // reuses a handler that does nothing
	return []endpoint{
		{"auth/hash_password/{password}", []method{get(admins, "a salted hash, for definitions", (*request).hashPassword)}},
		{"config/effective", []method{get(admins, "this node's settings in force, by their keys", (*request).effectiveConfig)}},
		{"nodes/{node}/memory/ets", []method{noETS}},
		{"nodes/{node}/memory/ets/{table}", []method{noETS}},
		{"nodes/{node}/memory/ets/{table}/relative", []method{noETS}},
		{"trace/{vhost}", []method{get(inVHost, "its publishes and deliveries as server-sent events, while tracing is on", (*request).trace)}},
		{"reset", []method{reset}},
		{"reset/{node}", []method{reset}},
	}
}

func (r *request) hashPassword() (any, error) {
	var salt [4]byte
	_, _ = rand.Read(salt[:]) // never fails (crypto/rand)
	return map[string]string{"ok": base64.StdEncoding.EncodeToString(state.HashPassword(salt, r.path["password"]))}, nil
}

func (r *request) effectiveConfig() (any, error) {
	all, err := admin.Environment.All(r.Context(), r.node(), admin.None{})
	settings := map[string]string{}
	for _, s := range all {
		settings[s.Name] = s.Value
	}
	return settings, err
}

func (r *request) refuseETS() (any, error) {
	return nil, badRequest("Warren does not run on Erlang and has no ETS tables; nodes/NODE/memory shows its use of memory")
}
