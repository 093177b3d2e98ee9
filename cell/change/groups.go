package change

// groupMin is the least number of workers in a group.
const groupMin = 2

// Group counts the live workers for which a figure has risen. A bad deploy touches all of them, which
// the rows of single workers do not show.
type Group struct {
	Figure      Figure // Run or Failed
	Workers, Of int
}

// census counts the live workers of a round.
type census struct{ live, slower, failing int }

func (c *census) add(figures *Comparison) {
	c.live++
	if figures.rose(Run) {
		c.slower++
	}
	if figures.rose(Failed) {
		c.failing++
	}
}

// groups returns the changes that most workers have in common.
func (c *census) groups() (groups []Group) {
	for _, g := range []Group{{Run, c.slower, c.live}, {Failed, c.failing, c.live}} {
		if g.Workers >= groupMin && 2*g.Workers > g.Of {
			groups = append(groups, g)
		}
	}
	return groups
}
