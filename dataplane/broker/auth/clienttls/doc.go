// Package clienttls is TLS for AMQP clients: what ssl_options of the configuration mean, and what a client's certificate says.
//
// Files reads the certificates, again whenever one of the files has changed, so that a renewed certificate needs no restart; while
// the new files cannot be used the old ones stay in effect. Private keys may be encrypted. The user that a certificate
// stands for (EXTERNAL) is found by the rules of rabbitmq_auth_mechanism_ssl.
package clienttls
