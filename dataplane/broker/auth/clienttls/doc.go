// Package clienttls provides TLS for AMQP clients. It implements the ssl_options of the configuration, and interprets clients'
// certificates.
//
// [Files] reads the certificates, and reads them again whenever a file changes, so that a renewed certificate needs no restart. While the
// new files cannot be used, the old ones stay in effect. Private keys may be encrypted. The user that a certificate stands for (EXTERNAL)
// is found by the rules of rabbitmq_auth_mechanism_ssl.
package clienttls
