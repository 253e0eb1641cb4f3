package clienttls

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"hash"
)

// maxIterations limits the PBKDF2 iterations that a key file may demand.
const maxIterations = 10_000_000

var errPassword = errors.New("the key cannot be decrypted: ssl_options.password is wrong or missing")

// decryptKey returns a PEM text whose private key is not encrypted. It understands PKCS #8 (RFC 5958) with PBES2, PBKDF2 and AES or Triple DES
// (RFC 8018), which is what OpenSSL writes since 1.0, and the encrypted PEM of RFC 1421 from before.
func decryptKey(text, password []byte) ([]byte, error) {
	for rest := text; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			return text, nil // nothing is encrypted; the caller's parser reports any other fault
		}
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY":
			der, err := decryptPKCS8(block.Bytes, password)
			if err != nil {
				return nil, err
			}
			return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
		case block.Headers["DEK-Info"] != "":
			//lint:ignore SA1019 keys of this form are what RabbitMQ's users have; its weakness is theirs already
			der, err := x509.DecryptPEMBlock(block, password)
			if err != nil {
				return nil, errPassword
			}
			return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), nil
		}
	}
}

// The structures of RFC 5958, section 3, and RFC 8018, appendix A.
type encryptedKey struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

type pbes2Params struct{ Derivation, Scheme pkix.AlgorithmIdentifier }

type pbkdf2Params struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
}

var (
	oidPBES2  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
)

// prfs are the pseudo-random functions (HMAC) by their identifiers; without one it is that of SHA-1.
var prfs = map[string]func() hash.Hash{
	"":                   sha1.New,
	"1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New, "1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
}

// scheme is a cipher that is used in CBC mode.
type scheme struct {
	keySize int
	open    func(key []byte) (cipher.Block, error)
}

var schemes = map[string]scheme{
	"2.16.840.1.101.3.4.1.2": {16, aes.NewCipher}, "2.16.840.1.101.3.4.1.22": {24, aes.NewCipher}, "2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7": {24, des.NewTripleDESCipher},
}

// decryptPKCS8 decrypts the content of a PEM block "ENCRYPTED PRIVATE KEY".
func decryptPKCS8(der, password []byte) ([]byte, error) {
	var e encryptedKey
	var p pbes2Params
	var k pbkdf2Params
	var iv []byte
	if _, err := asn1.Unmarshal(der, &e); err != nil {
		return nil, fmt.Errorf("read the encrypted key: %w", err)
	}
	if !e.Algorithm.Algorithm.Equal(oidPBES2) {
		return nil, fmt.Errorf("the key is encrypted with %v, but only PBES2 is supported: convert it with openssl pkcs8 -topk8 -v2 aes256", e.Algorithm.Algorithm)
	}
	if _, err := asn1.Unmarshal(e.Algorithm.Parameters.FullBytes, &p); err != nil {
		return nil, fmt.Errorf("read the key's encryption parameters: %w", err)
	}
	by, known := schemes[p.Scheme.Algorithm.String()]
	if !p.Derivation.Algorithm.Equal(oidPBKDF2) || !known {
		return nil, fmt.Errorf("the key is encrypted with %v and %v, but only PBKDF2 with AES or Triple DES is supported: convert it with openssl pkcs8 -topk8 -v2 aes256",
			p.Derivation.Algorithm, p.Scheme.Algorithm)
	}
	if _, err := asn1.Unmarshal(p.Derivation.Parameters.FullBytes, &k); err != nil {
		return nil, fmt.Errorf("read the key's encryption parameters: %w", err)
	}
	if _, err := asn1.Unmarshal(p.Scheme.Parameters.FullBytes, &iv); err != nil {
		return nil, fmt.Errorf("read the key's encryption parameters: %w", err)
	}
	prf := prfs[k.PRF.Algorithm.String()]
	if prf == nil || k.Iterations < 1 || k.Iterations > maxIterations {
		return nil, errors.New("the key's encryption is not supported: convert it with openssl pkcs8 -topk8 -v2 aes256")
	}
	key, err := pbkdf2.Key(prf, string(password), k.Salt, k.Iterations, by.keySize)
	if err != nil {
		return nil, fmt.Errorf("derive the decryption key: %w", err)
	}
	block, err := by.open(key)
	if err != nil {
		return nil, fmt.Errorf("decrypt the key: %w", err)
	}
	return decryptCBC(e.Data, block, iv)
}

// decryptCBC decrypts a key and removes its padding. A result that is not a valid key means that the password is wrong.
func decryptCBC(data []byte, block cipher.Block, iv []byte) ([]byte, error) {
	size := block.BlockSize()
	if len(iv) != size || len(data) == 0 || len(data)%size != 0 {
		return nil, errors.New("the encrypted key is damaged")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	padding := int(plain[len(plain)-1])
	if padding > size {
		return nil, errPassword
	}
	plain = plain[:len(plain)-padding]
	if _, err := x509.ParsePKCS8PrivateKey(plain); err != nil {
		return nil, errPassword
	}
	return plain, nil
}
