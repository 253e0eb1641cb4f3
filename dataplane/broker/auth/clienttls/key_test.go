package clienttls

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"strings"
	"testing"
)

// Key files that are well-formed but impossible are refused. They neither crash the node nor keep it computing.
func TestImpossibleKeys(t *testing.T) {
	raw := func(v any) asn1.RawValue {
		der, err := asn1.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return asn1.RawValue{FullBytes: der}
	}
	const cbc, gcm = 2, 6 // modes of AES-128
	for _, tc := range []struct {
		mode, iterations, iv, data int
		want                       string
	}{
		{cbc, 1, 16, 32, "password is wrong"},
		{gcm, 1, 16, 32, "convert it with openssl"},
		{cbc, 0, 16, 32, "encryption is not supported"},
		{cbc, maxIterations + 1, 16, 32, "encryption is not supported"},
		{cbc, 1, 8, 32, "damaged"},
		{cbc, 1, 16, 0, "damaged"},
		{cbc, 1, 16, 31, "damaged"},
	} {
		how := pbes2Params{
			Derivation: pkix.AlgorithmIdentifier{Algorithm: oidPBKDF2, Parameters: raw(pbkdf2Params{Salt: []byte("salt"), Iterations: tc.iterations})},
			Scheme:     pkix.AlgorithmIdentifier{Algorithm: []int{2, 16, 840, 1, 101, 3, 4, 1, tc.mode}, Parameters: raw(make([]byte, tc.iv))},
		}
		key := raw(encryptedKey{pkix.AlgorithmIdentifier{Algorithm: oidPBES2, Parameters: raw(how)}, make([]byte, tc.data)})
		if _, err := decryptPKCS8(key.FullBytes, []byte("password")); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
