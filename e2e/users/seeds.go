package users

import (
	"fmt"
	"strconv"
	"strings"
)

// Seeds is a list of seeds that can be a flag, written as 3,10-20.
type Seeds []uint64

func (s *Seeds) String() string { return fmt.Sprint([]uint64(*s)) }

// Set implements [flag.Value].
func (s *Seeds) Set(text string) error {
	*s = nil
	if text == "" {
		return nil
	}

	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 32)
		last, errLast := strconv.ParseUint(to, 10, 32)
		if errFirst != nil || errLast != nil || last < first {
			return fmt.Errorf("%q is neither a seed nor a range: write 3 or 10-20", part)
		}
		for seed := first; seed <= last; seed++ {
			*s = append(*s, seed)
		}
	}
	return nil
}
