package engine

// Chunk is encoded data that lacks the payloads that are on disk. It is made under the state's
// lock. The caller must then fill every hole, which needs no lock.
type Chunk struct {
	Bytes []byte
	Holes []Hole
}

// Hole is the place of a payload's data in a chunk.
type Hole struct {
	PayloadRef

	At int
}

// Space returns the bytes of one of the chunk's holes.
func (c Chunk) Space(h Hole) []byte { return c.Bytes[h.At:][:h.Size] }

// Append adds another chunk to the end of c, and takes ownership of it.
func (c *Chunk) Append(more Chunk) {
	if len(c.Bytes) == 0 {
		*c = more
		return
	}
	c.Holes = appendHoles(c.Holes, more.Holes, len(c.Bytes))
	c.Bytes = append(c.Bytes, more.Bytes...)
}

// Whole returns the bytes of a chunk that cannot have holes. It panics if there is one, because
// storing such bytes would lose a payload.
func (c Chunk) Whole() []byte {
	if len(c.Holes) > 0 {
		panic("engine: encoding a payload that was not loaded")
	}
	return c.Bytes
}

func appendHoles(to, holes []Hole, shift int) []Hole {
	for _, h := range holes {
		to = append(to, Hole{h.PayloadRef, h.At + shift})
	}
	return to
}

func (w *wire) chunk() Chunk { return Chunk{w.b, w.holes} }

// hole leaves space for a payload's data.
func (w *wire) hole(ref PayloadRef) {
	w.holes = append(w.holes, Hole{ref, len(w.b)})
	if !w.closeHoles {
		w.b = append(w.b, make([]byte, ref.Size)...)
	}
}

// expand writes a stored content in its original form.
func (w *wire) expand(c Content) {
	_, stub, media := c.takePayload()
	kind, ref := parseStub(stub)
	w.b = appendHead(w.b, leasePayload, fieldBytes(int(ref.Size))+optionalBytes(media))
	w.b = appendHead(w.b, byte(kind), int(ref.Size))
	w.hole(ref)
	w.b = appendOptional(w.b, payloadContentType, media)
	w.b = append(w.b, c...)
}

// storedPayload writes a stub as payloadView writes the original payload.
func (w *wire) storedPayload(p *Payload) {
	kind, ref := parseStub(p.Data)
	unsigned(w, &kind)
	text(w, &p.ContentType)
	unsigned(w, &ref.Size)
	w.hole(ref)
}
