package cli

// FailureText returns an error pattern with one of the messages that it stands for. A server of an
// earlier release sends only one of the two.
func FailureText(pattern, example string) string {
	switch {
	case pattern == "":
		return example
	case example == "" || example == pattern:
		return pattern
	}
	return pattern + " (e.g. " + example + ")"
}
