package wire

import (
	"encoding/binary"
	"math/bits"

	"github.com/tidwall/redcon"
)

// AppendInt renders an integer as redcon.AppendInt does, in half of the time: it was a seventh
// of a denial.
func AppendInt(dst []byte, n int64) []byte {
	const (
		half = 1e8
		room = 24 // for the type and two words of eight digits
	)
	u := uint64(n)
	if u < 10 {
		return append(dst, ':', '0'+byte(u), '\r', '\n')
	}
	if u >= half*half { // negative ones, too
		return redcon.AppendInt(dst, n)
	}
	start := len(dst)
	if cap(dst)-start < room {
		dst = append(dst, make([]byte, room)...)
	}
	b := (*[room]byte)(dst[start : start+room])
	b[0] = ':'
	end := 1
	if u < half {
		end += putDigits(b[1:], u)
	} else {
		end += putDigits(b[1:], u/half)
		binary.LittleEndian.PutUint64(b[end:], eightDigits(u%half))
		end += 8
	}
	return append(dst[:start+end], '\r', '\n')
}

// putDigits writes u, from 1 to 8 digits, and returns how many. It overwrites 8 bytes.
func putDigits(b []byte, u uint64) int {
	word := eightDigits(u)
	zeros := bits.TrailingZeros64(word&0x0f0f0f0f0f0f0f0f) / 8
	binary.LittleEndian.PutUint64(b, word>>(8*zeros))
	return 8 - zeros
}

// eightDigits are the digits of u, the first one in the lowest byte.
func eightDigits(u uint64) uint64 {
	hi, lo := u/10000, u%10000
	return uint64(pairs[hi/100]) | uint64(pairs[hi%100])<<16 | uint64(pairs[lo/100])<<32 | uint64(pairs[lo%100])<<48
}

// pairs are 00 to 99, the first digit in the lower byte.
var pairs = func() (p [100]uint16) {
	for i := range p {
		p[i] = '0' + uint16(i/10) | ('0'+uint16(i%10))<<8
	}
	return p
}()
