package textfile

import (
	"encoding/pem"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestEveryBlockOfJoinedPEMFilesIsFound(t *testing.T) {
	const plain = "-----BEGIN KEY-----\nProc-Type: 4\nDEK-Info: x\n\nb2s=\n-----END KEY-----\n"
	windows := strings.ReplaceAll(plain, "\n", "\r\n")
	little, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)
	big, _ := unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(windows)
	forms := []string{plain, windows, "\ufeff" + windows, little, big, strings.ReplaceAll(plain, "\n", "\r")}
	for _, first := range forms {
		for _, second := range forms {
			rest := CleanPEM([]byte(first + second))
			for n := range 2 {
				var block *pem.Block
				if block, rest = pem.Decode(rest); block == nil || string(block.Bytes) != "ok" || len(block.Headers) != 2 {
					t.Fatalf("block %d of %q is %v", n+1, first+second, block)
				}
			}
		}
	}
}
