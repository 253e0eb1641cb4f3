// Package oauthtoken reads OAuth 2 access tokens (JWT, RFC 7519): it checks who signed them, and turns their scopes into a user's tags and
// permissions, as RabbitMQ's plugin rabbitmq_auth_backend_oauth2 does.
//
// Terms:
//   - The issuer is the identity provider that signs the tokens and publishes its public keys.
//   - A resource server is the identity under which the issuer knows the broker. A token names it as its audience (aud).
//   - A claim is a field of a token. A scope is a text in a claim that grants a permission or a tag, such as read:vhost/queue.
package oauthtoken
