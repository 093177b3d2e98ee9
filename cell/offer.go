package cell

import (
	"slices"
	"strings"
)

// A worker offers a list of entries. Each is the name of an operation, or a prefix followed by
// wildcard. No name contains that character, so servers without prefixes reject such an entry.
const wildcard = "*"

// ParseOffered returns s as an entry of a worker's offer: an operation, or a prefix such as
// "mail.*". It returns a *[FieldError] for anything else.
func ParseOffered(field, s string) (Operation, error) {
	name := strings.TrimSuffix(s, wildcard)
	if s == wildcard || strings.Contains(name, wildcard) {
		return Operation(s), Invalidf(field,
			"put one * after a prefix of 1 to 128 characters, as in mail.*",
			"%.40q is neither an operation nor a prefix", s)
	}
	return Operation(s), CheckID(field, name)
}

// exclusionMark begins an entry that leaves one operation out of the offer's prefixes. It sorts
// before every character of a name, so exclusions come first in a sorted offer.
const exclusionMark = "!"

// ParseLeaseEntry is like [ParseOffered], but also accepts an exclusion such as "!mail.bounce".
// Only a worker's request for jobs may have those.
func ParseLeaseEntry(field, s string) (Operation, error) {
	if name, excluded := strings.CutPrefix(s, exclusionMark); excluded {
		return Operation(s), CheckID(field, name)
	}
	return ParseOffered(field, s)
}

// Exclusion returns the entry of an offer that leaves op out of its prefixes.
func (op Operation) Exclusion() Operation { return exclusionMark + op }

// IsExclusion reports whether op is an entry that leaves an operation out of an offer's prefixes.
func (op Operation) IsExclusion() bool { return strings.HasPrefix(string(op), exclusionMark) }

// IsPrefix reports whether op is an entry of an offer that stands for all names with a prefix.
func (op Operation) IsPrefix() bool { return strings.HasSuffix(string(op), wildcard) }

// Covers reports whether op, an entry of an offer, includes other, which may be a prefix too.
func (op Operation) Covers(other Operation) bool {
	prefix, isPrefix := strings.CutSuffix(string(op), wildcard)
	return op == other || (isPrefix && strings.HasPrefix(string(other), prefix))
}

// MatchOffer returns the most specific of an offer's sorted entries that covers op: its own name,
// or else the longest prefix.
func MatchOffer[S ~string](offer []S, op S) (entry S, found bool) {
	for stem := op; stem != ""; {
		// The wildcard sorts before every character of a name, so "a*" directly follows "a".
		at, _ := slices.BinarySearch(offer, stem)
		for _, candidate := range offer[at:min(at+2, len(offer))] {
			if Operation(candidate).Covers(Operation(op)) {
				return candidate, true
			}
		}
		if at == 0 {
			break
		}

		// Every entry between a shorter prefix and the stem starts with that prefix.
		previous, common := offer[at-1], 0
		for common < len(previous) && previous[common] == stem[common] {
			common++
		}
		stem = stem[:common]
	}
	return "", false
}

// Offers reports whether an offer's sorted entries name op, or have its prefix and do not exclude
// it.
func Offers[S ~string](offer []S, op S) bool {
	entry, found := MatchOffer(offer, op)
	return found && (entry == op || !Excludes(offer, op))
}

// Excludes reports whether an offer's sorted entries have the exclusion of op.
func Excludes[S ~string](offer []S, op S) bool {
	if len(offer) == 0 || !Operation(offer[0]).IsExclusion() {
		return false
	}

	_, found := slices.BinarySearch(offer, exclusionMark+op)
	return found
}

// OfferAsNamed undoes [OfferWithout] for the operations that a worker has named. An exclusion stays
// if a prefix covers it, because the worker may have sent it. It does not modify offer.
func OfferAsNamed(offer []Operation) []Operation {
	if len(offer) == 0 || !offer[0].IsExclusion() {
		return offer
	}

	named := slices.Clone(offer)
	for i, entry := range offer {
		name, excluded := strings.CutPrefix(string(entry), exclusionMark)
		if !excluded {
			break
		}
		if _, covered := MatchOffer(offer, Operation(name)); !covered {
			named[i] = Operation(name)
		}
	}

	slices.Sort(named)
	return named
}

// OfferWithout returns an offer's sorted entries with the exclusions of those operations that it
// offers, and without their names. It does not modify offer.
func OfferWithout(offer, operations []Operation) []Operation {
	narrowed := slices.DeleteFunc(slices.Clone(offer), func(entry Operation) bool {
		return slices.Contains(operations, entry)
	})
	for _, op := range operations {
		if Offers(offer, op) {
			narrowed = append(narrowed, op.Exclusion())
		}
	}

	slices.Sort(narrowed)
	return slices.Compact(narrowed)
}
