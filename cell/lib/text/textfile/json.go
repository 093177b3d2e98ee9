package textfile

import "encoding/json"

// ValidJSON reports whether data is one JSON document.
func ValidJSON(data []byte) bool { return json.Valid(data) }
