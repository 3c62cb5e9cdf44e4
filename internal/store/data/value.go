package data

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"limitd/internal/store/txn"
)

// value is the key that a command has opened. Changes reach the transaction with save.
type value struct {
	db     *DB
	key    txn.Key
	stored Type // None if the key is absent
	typ    Type
	expiry int64
	text   []byte // of a string

	tree
	id          int64 // names the collection's pages
	pagesExpiry int64
	sequence    int64 // of a hash: the number of fields ever added
	bytesBefore int64
	touched     int // bytes of pages read, and of entries that a streak has added

	head, encoded []byte // buffers
}

// headPrefix is the size of the type and the stamp, which changes with each write for WATCH.
const headPrefix = 9

// maxVisited bounds the records that a command reads to open its keys. The key of a limit can have many.
const maxVisited = 1 << 20

// lookup opens a key of any type. The result is valid until the next call. During a [streak], all
// commands name the key that is already open.
func (db *DB) lookup(name []byte) *value {
	if db.streak.open {
		return &db.v
	}
	return db.read(&db.v, name)
}

func (db *DB) read(v *value, name []byte) *value {
	v.db, v.key, v.stored, v.expiry, v.text = db, db.Tx.Key(db.NS, name), None, Forever, nil
	v.id, v.pagesExpiry, v.sequence = 0, 0, 0
	v.touched = 0
	v.tree.reset(v)
	db.Tx.Range(v.key, func(ident []byte, x txn.Value) {
		db.visited++
		if ident[0] == Kind {
			v.head = append(append(v.head[:0], x.Head...), x.Tail...)
			v.stored, v.expiry, v.text = Type(v.head[0]), x.Expiry, v.head[headPrefix:]
		} else if v.stored == None {
			v.stored = Limit
		}
	})
	failIf(db.visited > maxVisited, "ERR the command reads too many records at once; nothing was changed. Name fewer keys")
	if db.Tx.AddWork(1 + len(v.text)/256); v.stored > String {
		for _, field := range v.fields() {
			n, size := binary.Varint(v.text)
			*field, v.text = n, v.text[size:]
		}
		v.root.node = append(v.root.node, v.text...)
	}
	v.typ, v.bytesBefore = v.stored, v.bytes
	return v
}

func (v *value) fields() [7]*int64 {
	return [...]*int64{&v.bytes, &v.count, &v.height, &v.lastPage, &v.id, &v.pagesExpiry, &v.sequence}
}

// open opens a key that is absent or has the type.
func (db *DB) open(name []byte, t Type) *value {
	v := db.lookup(name)
	failIf(v.stored != None && v.stored != t, WrongType)
	v.typ = t
	return v
}

func (v *value) exists() bool { return v.stored != None }

// len is the number of entries of a collection.
func (v *value) len() int {
	if v.typ == ZSet {
		return int(v.count / 2)
	}
	return int(v.count)
}

// grow checks that there is room for more bytes. A counter that exists can always count on.
func (v *value) grow(bytes int) {
	if !v.exists() {
		bytes += len(v.key.Name) + 32
	}
	if v.db.cmd.Access == Grows {
		text := v.db.Room(max(0, bytes))
		failIf(text != "", text)
	}
}

func (v *value) beginHead() []byte {
	return binary.LittleEndian.AppendUint64(append(v.encoded[:0], byte(v.typ)), v.db.Stamp())
}

// setString replaces whatever the key holds.
func (v *value) setString(text []byte, expiry int64) {
	v.grow(len(bounded(text, MaxString, "a string")) - max(len(v.text), 32))
	if v.exists() && v.stored != String {
		v.delete()
	}
	v.typ = String
	v.encoded = append(v.beginHead(), text...)
	must(v.db.Tx.Put(v.key, ident, v.encoded, expiry))
}

// delete removes a key of any type.
func (v *value) delete() {
	v.db.ResetLimit = v.db.ResetLimit || v.stored == Limit
	v.cut(0, int(v.count))
	_, err := v.db.Tx.DeleteKey(v.key)
	must(err)
}

// setExpiry changes the expiry of an existing key. A time that has passed deletes it.
func (v *value) setExpiry(expiry int64) {
	switch v.expiry = expiry; {
	case expiry <= v.db.Tx.Now():
		v.delete()
	case v.height > 0 && !v.pagesExpireInTime():
		v.changed = true
		v.save()
	default:
		must(v.db.Tx.Splice(v.key, ident, 0, 0, nil, expiry))
	}
}

// Pages expire some time after their head, so that a sliding log that extends its TTL with
// every call rewrites their expiry only twice per TTL.
func (v *value) slack() int64 {
	return min(max((v.expiry-v.db.Tx.Now())/2, int64(time.Second)), Forever-v.expiry)
}

func (v *value) pagesExpireInTime() bool {
	return v.pagesExpiry >= v.expiry && (v.pagesExpiry-v.expiry)/4 <= v.slack()
}

// save writes a collection if it has changed. An empty one is deleted.
func (v *value) save() {
	switch {
	case !v.changed:
		return
	case v.db.streak.open:
		v.db.streak.postpone(v)
		return
	case v.count == 0:
		v.delete()
		return
	case v.len() > MaxLength || v.bytes > MaxBytes:
		what := "a hash, list or sorted set"
		if v.typ == Set {
			what = "a set"
		}
		fail(fmt.Sprintf("ERR %s has at most %d entries and %d bytes", what, MaxLength, MaxBytes))
	}
	v.grow(int(v.bytes - v.bytesBefore))
	v.write()
}

// write stores the changed pages and the head.
func (v *value) write() {
	retime := v.height > 0 && !v.pagesExpireInTime()
	if retime {
		v.pagesExpiry = v.expiry + v.slack()
	}
	for _, p := range v.loaded {
		if p.dirty {
			v.writePage(p)
		}
	}
	if retime {
		v.eachPage(&v.root, v.height, func(number uint64) {
			must(v.db.Tx.Splice(v.pageKey(number), ident, 0, 0, nil, v.pagesExpiry))
		})
	}
	v.writeHead()
}

func (v *value) writeHead() {
	v.encoded = v.beginHead()
	for _, field := range v.fields() {
		v.encoded = binary.AppendVarint(v.encoded, *field)
	}
	v.encoded = append(v.encoded, v.root.node...)
	must(v.db.Tx.Put(v.key, ident, v.encoded, v.expiry))
}

// pageKey is valid until the next call.
func (v *value) pageKey(number uint64) txn.Key {
	if v.id == 0 {
		v.id = int64(v.db.Stamp())
	}
	v.db.Tx.AddWork(4)
	v.encoded = binary.AppendUvarint(binary.LittleEndian.AppendUint64(v.encoded[:0], uint64(v.id)), number)
	return v.db.Tx.Key(v.db.NS+PageSpace, v.encoded)
}

func (v *value) readPage(number uint64, dst []byte) []byte {
	v.db.Tx.View(v.pageKey(number), ident, func(x txn.Value) { dst = append(append(dst, x.Head...), x.Tail...) })
	v.db.Tx.AddWork(len(dst) / 64)
	v.touched += len(dst)
	failIf(len(dst) == 0, "ERR cannot read the value: a page is missing")
	return dst
}

func (v *value) deletePage(number uint64) { must(v.db.Tx.Delete(v.pageKey(number), ident)) }

// writePage replicates a page from its first changed byte on, or only what left its front.
func (v *value) writePage(p *page) {
	k := v.pageKey(p.number)
	old, _, _ := v.db.Tx.Get(k, ident)
	if len(old) == 0 {
		must(v.db.Tx.Put(k, ident, p.node, v.pagesExpiry))
		return
	}
	if bytes.HasSuffix(old, p.node) {
		must(v.db.Tx.Splice(k, ident, len(old)-len(p.node), 0, nil, v.pagesExpiry))
		return
	}
	same := 0
	for same < min(len(old), len(p.node)) && old[same] == p.node[same] {
		same++
	}
	must(v.db.Tx.Splice(k, ident, 0, len(old)-same, p.node[same:], v.pagesExpiry))
}

// PageBytes is about the memory that a head record's collection takes in other records.
func PageBytes(head []byte) int64 {
	if len(head) <= headPrefix || Type(head[0]) <= String {
		return 0
	}
	n, _ := binary.Varint(head[headPrefix:])
	return max(0, n-int64(len(head)))
}

// ListPages replies with the keys that a collection's pages have in their namespace.
var ListPages = &Command{Arity: 2, Access: Reads, run: func(db *DB, args [][]byte) Reply {
	v, pages := db.lookup(args[0]), Array()
	if v.height > 0 {
		v.eachPage(&v.root, v.height, func(number uint64) { pages.Items = append(pages.Items, Bulk(string(v.pageKey(number).Name))) })
	}
	return pages
}}
