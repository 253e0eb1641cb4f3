// Package clienttls provides TLS for AMQP clients. It implements the ssl_options of the configuration, and interprets clients'
// certificates.
//
// [Files] reads the certificates, and reads them again whenever a file changes, so that a renewed certificate needs no restart. While the
// new files cannot be used, the old ones stay in effect. Private keys may be encrypted. The user that a certificate stands for (EXTERNAL)
// is found by the rules of rabbitmq_auth_mechanism_ssl. [Service] is the TLS configuration for the node's own connections to an
// authentication service.
//
// Terms:
//   - An authority is a certificate authority (CA).
//   - The trust store is a directory of client certificates that are trusted individually, whichever authority has signed them.
//   - A list is a certificate revocation list (CRL). A stored list is in one of warren.crl.directories. Other lists are downloaded from the
//     addresses in a certificate.
//   - The revocation mode is the value of crl_check. RevocationChain requires a current list for every certificate of a chain, and
//     RevocationPeer only for the peer's own. RevocationBestEffort accepts a certificate that has no list.
package clienttls
