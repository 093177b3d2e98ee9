package worker

import (
	"cmp"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// nameOfHost returns a worker's default name. Windows and macOS allow host names that the server
// would reject.
func nameOfHost(host string) string {
	const punctuation = "._:-@"

	name := strings.Map(func(r rune) rune {
		alphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
		if alphanumeric || strings.ContainsRune(punctuation, r) {
			return r
		}
		return '-'
	}, host)

	name = strings.TrimLeft(name, punctuation)
	return cmp.Or(name[:min(len(name), cell.IDBytesMax)], "worker")
}
