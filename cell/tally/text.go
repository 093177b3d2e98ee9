package tally

import "strings"

const (
	// headBytes and tailBytes are the lengths kept from a long text. An error starts with the
	// failed action, and a stack trace ends with the cause.
	headBytes = 80
	tailBytes = 160
	// readBytes limits how much of each end is read.
	readBytes = 512
)

// Shorten returns the beginning and end of a text, as one line of about 240 bytes at most.
func Shorten(text string) string {
	if len(text) > 2*readBytes {
		text = text[:readBytes] + " … " + text[len(text)-readBytes:]
	}
	text = strings.Join(strings.Fields(strings.ToValidUTF8(text, "")), " ")
	if len(text) <= headBytes+tailBytes {
		return text
	}
	return strings.ToValidUTF8(text[:headBytes], "") + " … " + strings.ToValidUTF8(text[len(text)-tailBytes:], "")
}
