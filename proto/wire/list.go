package wire

// Each converts every element of a list. It returns nil for an empty list.
func Each[From, To any](list []From, convert func(From) To) []To {
	if len(list) == 0 {
		return nil
	}
	converted := make([]To, len(list))
	for i, v := range list {
		converted[i] = convert(v)
	}
	return converted
}

// Strings returns ids or names as a message's repeated field.
func Strings[S ~string](names []S) []string {
	return Each(names, func(name S) string { return string(name) })
}

// Names reverses [Strings]. It does not validate the names.
func Names[S ~string](texts []string) []S {
	return Each(texts, func(text string) S { return S(text) })
}
