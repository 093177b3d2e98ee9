package worker

import (
	"bytes"
	"io"
	"net/http"
	"strings"
)

// secretBytesMin is the length of the shortest header value that may be a credential. Hiding
// shorter ones, such as "1" or "true", would only garble the page.
const secretBytesMin = 8

// logErrorPage copies the start of a failed response to an attempt's log. A framework's debugging
// page repeats the request's headers, and the job's tenant can read the log, so their values are
// masked.
func logErrorPage(log io.Writer, body io.Reader, header http.Header) {
	secrets := secretsIn(header)

	// Read past the limit, so that a secret that the limit cuts is still recognized.
	limit := errorBodyBytesMax
	for _, secret := range secrets {
		limit = max(limit, errorBodyBytesMax+len(secret))
	}
	page, _ := io.ReadAll(io.LimitReader(body, int64(limit))) // a part of the page is still useful

	masked := bytes.Clone(page)
	for _, secret := range secrets {
		for from := 0; ; from += len(secret) {
			at := bytes.Index(page[from:], secret)
			if at < 0 {
				break
			}
			from += at
			copy(masked[from:], bytes.Repeat([]byte("*"), len(secret)))
		}
	}
	_, _ = log.Write(masked[:min(len(masked), errorBodyBytesMax)])
}

// secretsIn returns the headers' values and their words, such as the token of "Bearer TOKEN".
func secretsIn(header http.Header) (secrets [][]byte) {
	for _, values := range header {
		for _, value := range values {
			for _, secret := range append(strings.Fields(value), value) {
				if len(secret) >= secretBytesMin {
					secrets = append(secrets, []byte(secret))
				}
			}
		}
	}
	return secrets
}
