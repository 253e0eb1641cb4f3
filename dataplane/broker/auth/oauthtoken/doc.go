// Package oauthtoken reads OAuth 2 access tokens (JWT, RFC 7519): it checks who signed them, and turns their scopes into a user's tags and
// permissions, as RabbitMQ's plugin rabbitmq_auth_backend_oauth2 does.
package oauthtoken
