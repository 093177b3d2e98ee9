package controlserver

import (
	"cmp"
	"encoding/base64"
	"iter"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

const (
	pageSizeDefault = 100
	pageSizeMax     = 500
)

// pageToken encodes the list's name and the last id of a page, so that the next page continues
// there whatever is added or removed in between. Callers must treat the token as opaque.

func pageToken(list, last string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(list + "\n" + last))
}

// pageAfter returns the id after which a page begins. It returns a *[cell.FieldError] for a token
// of another list.
func pageAfter(list, token string) (string, error) {
	if token == "" {
		return "", nil
	}
	text, err := base64.RawURLEncoding.DecodeString(token)
	of, last, ok := strings.Cut(string(text), "\n")
	if err != nil || !ok || of != list {
		return "", cell.Invalidf("page_token",
			"pass the previous page's next_page_token with the other fields unchanged, "+
				"or none to start", "%.60q is not a page token of this list", token)
	}
	return last, nil
}

// pageRequest is implemented by every list request.
type pageRequest interface {
	GetPageSize() int32
	GetPageToken() string
}

// pageOf returns the size of the page that r asks for, and the id after which it begins.
func pageOf(list string, r pageRequest) (size int, after string, err error) {
	size = int(r.GetPageSize())
	if size < 0 || size > pageSizeMax {
		return 0, "", cell.Invalidf("page_size", "give 1 to 500, or 0 for 100",
			"is %d, outside 0 to %d", size, pageSizeMax)
	}
	after, err = pageAfter(list, r.GetPageToken())
	return cmp.Or(size, pageSizeDefault), after, err
}

// page returns the first n rows in the API's form, and the token of the next page when there are
// more.
func page[R, M any](
	list string, n int, rows iter.Seq[R], id func(R) string, message func(R) M,
) (out []M, next string) {
	last := ""
	for r := range rows {
		if len(out) == n {
			return out, pageToken(list, last)
		}
		out = append(out, message(r))
		last = id(r)
	}
	return out, ""
}
