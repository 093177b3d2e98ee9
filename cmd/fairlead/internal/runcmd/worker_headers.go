package runcmd

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cell/lib/text/textfile"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

const (
	headerFileFlag = "--http-header-file"
	// headerFileBytesMax limits the file of headers. Many servers accept no more in a request.
	headerFileBytesMax = 32 << 10
)

// readHeaderFile returns the headers in a file, or none if path is empty.
func readHeaderFile(path string) (http.Header, error) {
	if path == "" {
		return http.Header{}, nil
	}

	text, err := smallfile.Read(path, headerFileBytesMax)
	if err != nil {
		return nil, failure.New(failure.Usage, "cannot read the headers").Wrap(err).
			Fix("check " + headerFileFlag)
	}
	return parseHeaders(text)
}

// parseHeaders reads one header from each line, except blank lines and comments. Its errors never
// quote the file, because a misplaced secret can look like a header's name.
func parseHeaders(file []byte) (http.Header, error) {
	const remedy = "write one header on each line, such as Authorization: Bearer SECRET"
	text, _ := io.ReadAll(textfile.Lines(bytes.NewReader(file))) // from memory

	header := http.Header{}
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}

		name, value, found := strings.Cut(line, ":")
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		value = strings.TrimSpace(value)
		valid := httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value)
		switch {
		case !found || !valid:
			return nil, cell.Invalidf(headerFileFlag, remedy, "line %d is not a header", i+1)
		case value == "":
			return nil, cell.Invalidf(headerFileFlag, remedy, "line %d has no value", i+1)
		case isSetByWorker(name):
			return nil, cell.Invalidf(headerFileFlag, "remove the line, or choose another name",
				"line %d has a header that is reserved for the worker", i+1)
		}
		header.Add(name, value)
	}

	if len(header) == 0 {
		return nil, cell.Invalidf(headerFileFlag, remedy, "has no header")
	}
	return header, nil
}

// isSetByWorker reports whether a header describes the job or the connection. The file's value
// would be dropped, or would pass for the job's own.
func isSetByWorker(name string) bool {
	return strings.HasPrefix(name, "Fairlead-") || slices.Contains([]string{
		"Accept-Encoding", "Connection", "Content-Length", "Content-Type", "Host", "Idempotency-Key",
		"Traceparent", "Transfer-Encoding", "Upgrade",
	}, name)
}
