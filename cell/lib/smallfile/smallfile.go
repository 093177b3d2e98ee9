// Package smallfile reads text files that are held in memory, such as keys and certificates. A wrong
// path may name a file of any size, so every read has a limit.
package smallfile

import (
	"fmt"
	"io"
	"os"

	"github.com/fairlead/fairlead/cell/lib/text/textfile"
)

// Read returns the decoded text of a file, or an error if it has more than most bytes or
// an unsupported encoding.
func Read(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read

	text, err := io.ReadAll(io.LimitReader(f, most+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if int64(len(text)) > most {
		return nil, fmt.Errorf("%s has more than %d bytes", path, most)
	}

	text = textfile.Decode(text)
	if err := textfile.Check(text); err != nil {
		return nil, fmt.Errorf("%s %w: %s", path, err, textfile.Remedy)
	}
	return text, nil
}
