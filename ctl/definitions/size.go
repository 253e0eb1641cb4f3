package definitions

import (
	"fmt"

	"warren/metadata/base/bounds"

	"warren/dataplane/base/files/textfile"
)

// An upper estimate of the memory that an import needs, for each byte of the file and for each JSON value. The text is copied as it is
// unpacked, split, encoded and replicated, and each value becomes a field of an object.
const (
	memoryPerByte  = 8
	memoryPerValue = 200
)

// MinImportMemory is what an import may take however low a node's memory watermark is set.
const MinImportMemory = 128 << 20

// CheckSize refuses a file that nests too deep, or whose import would need more memory than the node's memory watermark. It needs hardly
// any memory itself, so call it before Parse.
func CheckSize(text []byte, watermark uint64) error {
	values, err := bounds.CountValues("the file", textfile.Decode(text))
	if err != nil {
		return err
	}
	need, have := memoryPerByte*uint64(len(text))+memoryPerValue*uint64(max(values, 0)), max(watermark, MinImportMemory)
	if need > have {
		return fmt.Errorf("importing this file would take about %d MiB of memory, and the limit is %d MiB; "+
			"split the file, or raise vm_memory_high_watermark", need>>20, have>>20)
	}
	return nil
}
