package recorder

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/flight"
)

var errSumsDamaged = errors.New("an hour's cost record is damaged")

// An hour's file is split into parts by a hash of the tenant, so that one tenant's month can be
// read without everybody else's. The file begins with the offsets of the parts and of its end, so
// the first offset also says how many there are. Each part is a sums as a gob, then a checksum.
const (
	rowsPerPart = 256
	offsetBytes = 4
)

// sums is the content of an hour's file. Field names are stored.
type sums struct {
	Hour  costing.Hour
	Waits []*laneWaits
	// Through is the log position up to which jobs are counted. First and Last bound the time for
	// which slots and reservations are counted. A replay adds only later data.
	Through     flight.Position
	First, Last cell.Instant
}

func partOf(id cell.TenantID, parts int) int {
	return int(crc32.ChecksumIEEE([]byte(id)) % uint32(parts))
}

// checksum also covers the part's index and the part count. Otherwise a damaged offset could make a
// tenant appear absent.
func checksum(content []byte, part, parts int) uint32 {
	return crc32.Update(uint32(parts<<16^part), crc32.IEEETable, content)
}

func (s *sums) encode() ([]byte, error) {
	parts := make([]sums, (len(s.Hour.Lanes)+len(s.Waits))/rowsPerPart+1)
	for i := range parts {
		parts[i] = *s
		parts[i].Hour.Lanes, parts[i].Waits = nil, nil
	}
	for _, u := range s.Hour.Lanes {
		p := &parts[partOf(u.Payer.Tenant, len(parts))]
		p.Hour.Lanes = append(p.Hour.Lanes, u)
	}
	for _, w := range s.Waits {
		p := &parts[partOf(w.Lane.Tenant, len(parts))]
		p.Waits = append(p.Waits, w)
	}
	out := bytes.Repeat([]byte{0}, (len(parts)+1)*offsetBytes) // the offsets come first
	binary.BigEndian.PutUint32(out, uint32(len(out)))
	for i := range parts {
		var b bytes.Buffer
		if err := gob.NewEncoder(&b).Encode(&parts[i]); err != nil {
			return nil, err
		}
		out = append(out, b.Bytes()...)
		out = binary.BigEndian.AppendUint32(out, checksum(b.Bytes(), i, len(parts)))
		binary.BigEndian.PutUint32(out[(i+1)*offsetBytes:], uint32(len(out)))
	}
	return out, nil
}

// sumsFile reads the output of encode.
type sumsFile struct {
	io.ReaderAt
	size int64
}

// offset returns the i-th offset, or the invalid offset 0 on a read error.
func (f sumsFile) offset(i int) int64 {
	var b [offsetBytes]byte
	if _, err := f.ReadAt(b[:], int64(i)*offsetBytes); err != nil {
		return 0
	}
	return int64(binary.BigEndian.Uint32(b[:]))
}

func (f sumsFile) parts() int { return int(max(1, f.offset(0)/offsetBytes-1)) }

func (f sumsFile) part(i, parts int) (s sums, err error) {
	begin, end := f.offset(i), f.offset(i+1)
	if end < begin+crc32.Size || end > f.size {
		return sums{}, errSumsDamaged
	}
	b := make([]byte, end-begin)
	if _, err := f.ReadAt(b, begin); err != nil {
		return sums{}, err
	}
	n := len(b) - crc32.Size
	if binary.BigEndian.Uint32(b[n:]) != checksum(b[:n], i, parts) ||
		gob.NewDecoder(bytes.NewReader(b[:n])).Decode(&s) != nil {
		return sums{}, errSumsDamaged
	}
	return s, nil
}

func decodeSums(b []byte) (whole sums, err error) {
	f := sumsFile{bytes.NewReader(b), int64(len(b))}
	for i, parts := 0, f.parts(); i < parts; i++ {
		s, err := f.part(i, parts)
		if err != nil {
			return sums{}, err
		}
		s.Hour.Lanes = append(whole.Hour.Lanes, s.Hour.Lanes...)
		s.Waits = append(whole.Waits, s.Waits...)
		whole = s
	}
	return whole, nil
}

func readSums(dir string, hour cell.Instant) (sums, error) {
	b, err := os.ReadFile(pathOf(dir, hour, sumsSuffix))
	if err != nil {
		return sums{}, err
	}
	return decodeSums(b)
}

// readSumsOf reads the part that has a tenant's rows.
func readSumsOf(dir string, hour cell.Instant, id cell.TenantID) (sums, error) {
	file, err := os.Open(pathOf(dir, hour, sumsSuffix))
	if err != nil {
		return sums{}, err
	}
	defer file.Close() //nolint:errcheck // only read
	info, err := file.Stat()
	if err != nil {
		return sums{}, err
	}
	f := sumsFile{file, info.Size()}
	parts := f.parts()
	return f.part(partOf(id, parts), parts)
}

// writeSums replaces an hour's file atomically. Unlike atomicfile it reuses one temporary name, so
// that crashes leave no growing set of files outside the recorder's size limit.
func writeSums(dir string, hour cell.Instant, s *sums) error {
	b, err := s.encode()
	if err != nil {
		return err
	}
	f, err := create(filepath.Join(dir, "sums.tmp"))
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, remove(f.Name()))
	}
	return os.Rename(f.Name(), pathOf(dir, hour, sumsSuffix))
}
