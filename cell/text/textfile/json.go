package textfile

import "encoding/binary"

// jsonDepthMax limits the nesting of arrays and objects, as encoding/json does.
const jsonDepthMax = 10_000

// ValidJSON is equivalent to [encoding/json.Valid], but many times faster on payloads, which are
// mostly text. The standard function runs a state machine for every byte, and takes 10 ms per
// megabyte.
func ValidJSON(data []byte) bool {
	s := scanner{in: data}
	ok := s.value(0)
	s.space()
	return ok && s.at == len(data)
}

// scanner reads JSON from the offset at. Its methods return false on invalid input.
type scanner struct {
	in []byte
	at int
}

// peek returns the next byte. At the end it returns 0, which is never valid in JSON.
func (s *scanner) peek() byte {
	if s.at < len(s.in) {
		return s.in[s.at]
	}
	return 0
}

func (s *scanner) space() {
	for c := s.peek(); c == ' ' || c == '\n' || c == '\t' || c == '\r'; c = s.peek() {
		s.at++
	}
}

func (s *scanner) value(depth int) bool {
	s.space()
	switch c := s.peek(); c {
	case '{':
		return s.list('}', depth+1, s.member)
	case '[':
		return s.list(']', depth+1, s.value)
	case '"':
		return s.text()
	case 't':
		return s.word("true")
	case 'f':
		return s.word("false")
	case 'n':
		return s.word("null")
	default:
		return s.number()
	}
}

// list reads an array or an object, whose elements item reads.
func (s *scanner) list(end byte, depth int, item func(int) bool) bool {
	if depth > jsonDepthMax {
		return false
	}
	s.at++
	s.space()
	if s.peek() == end {
		s.at++
		return true
	}
	for item(depth) {
		s.space()
		c := s.peek()
		s.at++
		if c != ',' {
			return c == end
		}
	}
	return false
}

func (s *scanner) member(depth int) bool {
	s.space()
	if s.peek() != '"' || !s.text() {
		return false
	}
	s.space()
	if s.peek() != ':' {
		return false
	}
	s.at++
	return s.value(depth)
}

func (s *scanner) text() bool {
	for i := s.at + 1; i < len(s.in); i++ {
		for len(s.in)-i >= 8 && plain(binary.LittleEndian.Uint64(s.in[i:])) {
			i += 8
		}
		if i == len(s.in) {
			return false
		}
		switch c := s.in[i]; {
		case c == '"':
			s.at = i + 1
			return true
		case c < ' ':
			return false
		case c == '\\':
			s.at = i + 1
			if !s.escape() {
				return false
			}
			i = s.at - 1
		}
	}
	return false
}

// plain reports whether eight bytes of a string contain no quote, backslash or control character,
// using Mycroft's zero-byte test. It may wrongly return false; the caller then checks the bytes one
// by one.
func plain(eight uint64) bool {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	quote, backslash := eight^ones*'"', eight^ones*'\\'
	return ((quote-ones)&^quote|(backslash-ones)&^backslash|(eight-ones*' ')&^eight)&highs == 0
}

// escape reads what follows a backslash.
func (s *scanner) escape() bool {
	c := s.peek()
	s.at++
	switch c {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return true
	case 'u':
		for range 4 {
			if c := s.peek() | 0x20; !digit(s.peek()) && (c < 'a' || c > 'f') {
				return false
			}
			s.at++
		}
		return true
	default:
		return false
	}
}

func (s *scanner) word(w string) bool {
	if len(s.in)-s.at < len(w) || string(s.in[s.at:s.at+len(w)]) != w {
		return false
	}
	s.at += len(w)
	return true
}

func (s *scanner) number() bool {
	if s.peek() == '-' {
		s.at++
	}
	if s.peek() == '0' {
		s.at++
	} else if !s.digits() {
		return false
	}
	if s.peek() == '.' {
		s.at++
		if !s.digits() {
			return false
		}
	}
	if s.peek()|0x20 == 'e' {
		s.at++
		if s.peek() == '+' || s.peek() == '-' {
			s.at++
		}
		return s.digits()
	}
	return true
}

// digits reads one digit or more.
func (s *scanner) digits() bool {
	from := s.at
	for digit(s.peek()) {
		s.at++
	}
	return s.at > from
}

func digit(c byte) bool { return '0' <= c && c <= '9' }
