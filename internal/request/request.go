// Package request has one struct for each administrative command of the limiter, and for each
// command that nodes send to the leader for themselves.
//
// Such a command travels as a list of arguments whose first is its name. Each struct's
// layout method gives their order, which is released and may not change.
//
// The service encodes a struct to that list. It decodes the list again to authorize and audit the
// command, and so does the leader to run it. Only this package knows the order of the arguments.
//
// Decoding validates little. The leader checks each field, because a request may come from
// another node.
package request

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
)

// Request is a pointer to one of this package's structs.
type Request interface {
	// layout returns the command's name, and pointers to the fields in the order of its arguments.
	layout() (name string, fields []any)
}

// byName makes the empty request of each command.
var byName = map[string]func() Request{
	NameSetPolicies:   func() Request { return &SetPolicies{} },
	NameRollBack:      func() Request { return &RollBack{} },
	NameGetPolicies:   func() Request { return &GetPolicies{} },
	NameListPolicies:  func() Request { return &ListPolicies{} },
	NamePolicyHistory: func() Request { return &PolicyHistory{} },
	NameExplain:       func() Request { return &Explain{} },
	NameSignal:        func() Request { return &Signal{} },
	NameSetCalendar:   func() Request { return &SetCalendar{} },
	NameGetCalendar:   func() Request { return &GetCalendar{} },
	NameConfirmBackup: func() Request { return &ConfirmBackup{} },
	NameGetSwitches:   func() Request { return &GetSwitches{} },
	NamePauseSwitch:   func() Request { return &PauseSwitch{} },
	NameSetSwitch:     func() Request { return &SetSwitch{} },
	NameFence:         func() Request { return &Fence{} },
	NameGetShard:      func() Request { return &GetShard{} },
	NameSetShard:      func() Request { return &SetShard{} },
	NameDisableShard:  func() Request { return &DisableShard{} },
	NameLoadShard:     func() Request { return &LoadShard{} },
	NameTrimShard:     func() Request { return &TrimShard{} },
	NameEvents:        func() Request { return &Events{} },
	NameOverride:      func() Request { return &Override{} },
	NameNotedOverride: func() Request { return &Override{Noted: true} },
	NameReset:         func() Request { return &Reset{} },
	NameNotedReset:    func() Request { return &Reset{Noted: true} },
	NameBan:           func() Request { return &Ban{} },
	NameUnban:         func() Request { return &Unban{} },
	NameAddCredit:     func() Request { return &AddCredit{} },
	NameRevokeCredit:  func() Request { return &RevokeCredit{} },
	NameListCredits:   func() Request { return &ListCredits{} },
	NameCancelOfRule:  func() Request { return &CancelOfRule{} },
	NameCancelOfKey:   func() Request { return &CancelOfKey{} },
	NameRefund:        func() Request { return &Refund{} },
	NameAdjust:        func() Request { return &Adjust{} },
	NamePurge:         func() Request { return &Purge{} },
	NameCommitted:     func() Request { return &Committed{} },
	NameCatchUp:       func() Request { return &CatchUp{} },
	NameAbandonHold:   func() Request { return &AbandonHold{} },
	NameChargeHold:    func() Request { return &ChargeHold{} },
	NameReport:        func() Request { return &Report{} },
	NameOpenCursors:   func() Request { return &OpenCursors{} },
	NameSaveCursors:   func() Request { return &SaveCursors{} },
}

// Names returns the names of all commands, sorted.
func Names() []string { return slices.Sorted(maps.Keys(byName)) }

// optional marks a last field that a request may lack.
type optional struct{ text *string }

// Encode returns the name and the arguments of a request. They share the memory of its byte slices.
func Encode(q Request) [][]byte {
	name, fields := q.layout()
	args := [][]byte{[]byte(name)}
	for _, field := range fields {
		args = appendField(args, field)
	}
	return args
}

func appendField(args [][]byte, field any) [][]byte {
	switch f := field.(type) {
	case *string:
		return append(args, []byte(*f))
	case *[]byte:
		return append(args, *f)
	case *int64:
		return append(args, strconv.AppendInt(nil, *f, 10))
	case *uint64:
		return append(args, strconv.AppendUint(nil, *f, 10))
	case *ReportNumber:
		return append(args, strconv.AppendUint(nil, uint64(*f), 10))
	case *bool:
		if *f {
			return append(args, []byte("1"))
		}
		return append(args, []byte("0"))
	case optional:
		return append(args, []byte(*f.text))
	case *Attrs:
		return append(args, *f...)
	case *[][]byte:
		return append(args, *f...)
	case *[]Receipt:
		return appendReceipts(args, *f)
	case *[]Cursor:
		return appendCursors(args, *f)
	}
	panic(fmt.Sprintf("request: a layout has a field of type %T", field))
}

// ErrUnknown is the error of a command that has no struct here, or that lacks an argument.
var ErrUnknown = errors.New("unknown or incomplete command")

// Decode reads the name and the arguments of a command. The request shares their memory.
//
// The request is nil only if the name is unknown. With any other error it has the fields that could
// be read, so that even a malformed command can be authorized. A number that cannot be read becomes
// one that every command refuses: the least int64, or the greatest uint64.
func Decode(args [][]byte) (Request, error) {
	if len(args) == 0 {
		return nil, ErrUnknown
	}
	empty, known := byName[string(args[0])]
	if !known {
		return nil, ErrUnknown
	}
	q := empty()
	_, fields := q.layout()
	in := reader{args: args[1:]}
	for _, field := range fields {
		in.read(field)
	}
	return q, in.err
}

// reader consumes the arguments of a command.
type reader struct {
	args [][]byte
	err  error
}

func (in *reader) read(field any) {
	var err error
	switch f := field.(type) {
	case *string:
		*f = string(in.next())
	case *[]byte:
		*f = in.next()
	case *int64:
		*f = parseInt(in.next())
	case *uint64:
		*f = parseUint(in.next())
	case *ReportNumber:
		var n uint64
		n, err = strconv.ParseUint(string(in.next()), 10, 63)
		*f = ReportNumber(n)
	case *bool:
		*f = string(in.next()) == "1"
	case optional:
		if len(in.args) > 0 {
			*f.text = string(in.next())
		}
	case *Attrs:
		*f = in.args
	case *[][]byte:
		*f = in.args
	case *[]Receipt:
		*f, err = readReceipts(in.args)
	case *[]Cursor:
		*f, err = readCursors(in.args)
	default:
		panic(fmt.Sprintf("request: a layout has a field of type %T", field))
	}
	in.err = cmp.Or(in.err, err)
}

func (in *reader) next() []byte {
	if len(in.args) == 0 {
		in.err = ErrUnknown
		return nil
	}
	arg := in.args[0]
	in.args = in.args[1:]
	return arg
}

func parseInt(arg []byte) int64 {
	n, err := strconv.ParseInt(string(arg), 10, 64)
	if err != nil {
		return math.MinInt64
	}
	return n
}

func parseUint(arg []byte) uint64 {
	n, err := strconv.ParseUint(string(arg), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}
