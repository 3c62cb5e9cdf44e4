package record

// Piece is a record on its way to another shard, or a part of a large one.
type Piece struct {
	NS          uint8
	Continues   bool // Value follows that of the previous piece
	Expiry      int64
	Key, Subkey []byte
	Value       []byte
}

// Append encodes the piece.
func (p Piece) Append(dst []byte) []byte {
	dst = appendVarints(appendBools(append(dst, p.NS), p.Continues), p.Expiry)
	return appendBytes(appendBytes(appendBytes(dst, p.Key), p.Subkey), p.Value)
}

// DecodePiece reads the first piece of b.
func DecodePiece(b []byte) (p Piece, rest []byte, err error) {
	in := reader{b: b}
	p = Piece{NS: in.byte(), Continues: in.bool(), Expiry: in.varint(), Key: in.bytes(), Subkey: in.bytes(), Value: in.bytes()}
	rest = in.rest()
	return p, rest, in.done("exported record")
}
