package link

import "encoding/binary"

// AppendField appends a length and a string.
func AppendField[T string | []byte](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// AppendList appends a count and that many fields.
func AppendList(dst []byte, list [][]byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, b := range list {
		dst = AppendField(dst, b)
	}
	return dst
}

// Fields reads varints and strings. After the first fault, Bad is set and everything reads as zero.
type Fields struct {
	Rest []byte
	Bad  bool
}

// Number reads a varint up to most.
func (f *Fields) Number(most uint64) uint64 {
	v, n := binary.Uvarint(f.Rest)
	if n <= 0 || v > most {
		f.Rest, f.Bad = nil, true
		return 0
	}
	f.Rest = f.Rest[n:]
	return v
}

// Field reads what AppendField has written, without copying it.
func (f *Fields) Field() []byte {
	n := f.Number(1 << 31)
	if n > uint64(len(f.Rest)) {
		f.Rest, f.Bad = nil, true
		return nil
	}
	v := f.Rest[:n:n]
	f.Rest = f.Rest[n:]
	return v
}

// List reads what AppendList has written, if that has up to most strings.
func (f *Fields) List(most int) (list [][]byte) {
	for n := f.Number(uint64(most)); n > 0 && !f.Bad; n-- {
		list = append(list, f.Field())
	}
	return list
}
