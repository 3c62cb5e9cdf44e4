package call

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
)

// Names of the commands on data and scripts, besides those of data.Commands. Unless noted, their
// arguments are those of Redis.
const (
	CommandKeys      = "keys"
	CommandScan      = "scan"      // only for scripts: a connection scans its own node's table
	CommandWatch     = "watch"     // keys: it replies with a fingerprint of each
	CommandUnchanged = "unchanged" // key, fingerprint: it fails its Exec with Conflict if the key has changed

	CommandPublish      = "publish" // a channel is authorized and bounded like a key
	CommandShardPublish = "spublish"

	CommandEval         = "eval"
	CommandEvalSHA      = "evalsha"
	CommandEvalRO       = "eval_ro"
	CommandEvalSHARO    = "evalsha_ro"
	CommandScriptLoad   = "script.load"
	CommandScriptExists = "script.exists"
	CommandScriptFlush  = "script.flush"

	CommandFCall          = "fcall"
	CommandFCallRO        = "fcall_ro"
	CommandFunctionLoad   = "function.load"
	CommandFunctionList   = "function.list"
	CommandFunctionDelete = "function.delete"
	CommandFunctionFlush  = "function.flush"
)

// CommandInfo is a row of the command table. A command runs on the leader, and an error reply
// discards its writes.
type CommandInfo struct {
	Since    uint8 // the entry version that all members must read
	ReadOnly bool

	// Needs has the permissions of which the caller must have one. It is 0 for administration,
	// which the service authorizes by its arguments. Administration that writes always waits for
	// an entry, and is a barrier unless it is Routine.
	Needs   auth.Permission
	Routine bool // it changes only records, like a charge
	Typed   bool // it has a struct in internal/request

	Data      *data.Command       // if it is one
	Script    ScriptBy            // if it runs a script
	InScripts func(args int) bool // whether a script may pass that many arguments; nil: scripts cannot call it

	args    int  // how many arguments it needs at least, unless it is Typed
	keys    int  // how many of the first arguments are keys
	keyStep int  // if not 0, every n-th argument is a key
	counted bool // the first argument is the number of keys, which follow it
	frees   bool // it can return capacity

	document documentUse
}

// ScriptBy says how a command's first argument names the script to run.
type ScriptBy uint8

const (
	NoScript ScriptBy = iota
	BySource
	BySHA
	ByName // of a function
)

// documentUse says which policy document a command waits for, if it is still being compiled.
type documentUse uint8

const (
	currentDocument  documentUse = iota + 1
	proposedDocument             // the one that it puts in force
)

const mayWatch = auth.MayData | auth.MayLimit

// commands is the command table. An init function adds the data commands.
var commands = map[string]*CommandInfo{
	request.NameSetPolicies:   {Since: fsm.VersionTxn, frees: true, document: proposedDocument},
	request.NameRollBack:      {Since: fsm.VersionTxn, frees: true, document: proposedDocument},
	request.NameGetPolicies:   {Since: fsm.VersionTxn, ReadOnly: true, document: currentDocument},
	request.NameListPolicies:  {Since: fsm.VersionTxn, ReadOnly: true, document: currentDocument},
	request.NamePolicyHistory: {Since: fsm.VersionTxn, ReadOnly: true, document: currentDocument},
	request.NameExplain:       {Since: fsm.VersionTxn, ReadOnly: true, document: currentDocument},
	request.NameSignal:        {Since: fsm.VersionTxn, frees: true, document: currentDocument},
	request.NameSetCalendar:   {Since: fsm.VersionTxn, frees: true, document: currentDocument},
	request.NameGetCalendar:   {Since: fsm.VersionTxn, ReadOnly: true},
	request.NameConfirmBackup: {Since: fsm.VersionBatches, Routine: true},
	request.NameEvents:        {Since: fsm.VersionOperations, ReadOnly: true},

	request.NameOverride:      {Since: fsm.VersionTxn, frees: true, document: currentDocument},
	request.NameNotedOverride: {Since: fsm.VersionOperations, frees: true, document: currentDocument},
	request.NameReset:         {Since: fsm.VersionTxn, frees: true, document: currentDocument},
	request.NameNotedReset:    {Since: fsm.VersionOperations, frees: true, document: currentDocument},
	request.NameBan:           {Since: fsm.VersionOperations, frees: true},
	request.NameUnban:         {Since: fsm.VersionOperations, frees: true},
	request.NameAddCredit:     {Since: fsm.VersionOperations, frees: true},
	request.NameRevokeCredit:  {Since: fsm.VersionOperations, frees: true},
	request.NameListCredits:   {Since: fsm.VersionOperations, ReadOnly: true},
	request.NameCancelOfRule:  {Since: fsm.VersionOperations, frees: true},
	request.NameCancelOfKey:   {Since: fsm.VersionOperations, frees: true},
	request.NameRefund:        {Since: fsm.VersionLedger, frees: true, Routine: true},
	request.NameAdjust:        {Since: fsm.VersionLedger, document: currentDocument},
	request.NamePurge:         {Since: fsm.VersionLedger, frees: true, document: currentDocument},

	request.NameGetSwitches: {Since: fsm.VersionMirror, Needs: auth.MayData | auth.MayAdmin, ReadOnly: true},
	request.NameFence:       {Since: fsm.VersionMirror, Needs: auth.MayData | auth.MayAdmin, ReadOnly: true},
	request.NamePauseSwitch: {Since: fsm.VersionMirror},
	request.NameSetSwitch:   {Since: fsm.VersionMirror},

	request.NameGetShard:     {Since: fsm.VersionShards, ReadOnly: true},
	request.NameSetShard:     {Since: fsm.VersionShards, frees: true},
	request.NameDisableShard: {Since: fsm.VersionShards},
	request.NameLoadShard:    {Since: fsm.VersionShards, Routine: true},
	request.NameTrimShard:    {Since: fsm.VersionShards, Routine: true},

	request.NameCommitted:   {Since: fsm.VersionAsync, ReadOnly: true},
	request.NameCatchUp:     {Since: fsm.VersionTxn, Routine: true},
	request.NameAbandonHold: {Since: fsm.VersionTxn, Routine: true},
	request.NameChargeHold:  {Since: fsm.VersionBill, Routine: true},
	request.NameReport:      {Since: fsm.VersionLedger, Routine: true},
	// Their permission makes these two ordinary writes: unlike administration, they are no barrier.
	request.NameOpenCursors: {Since: fsm.VersionLedger, Needs: auth.MayAdmin},
	request.NameSaveCursors: {Since: fsm.VersionLedger, Needs: auth.MayAdmin},

	CommandKeys:      {Since: fsm.VersionTxn, Needs: auth.MayData, ReadOnly: true, args: 1, InScripts: exactly(1)},
	CommandScan:      {Since: fsm.VersionTxn, Needs: auth.MayData, ReadOnly: true, args: 1, InScripts: atLeast(1)},
	CommandWatch:     {Since: fsm.VersionTxn, Needs: mayWatch, ReadOnly: true, keys: 1, keyStep: 1},
	CommandUnchanged: {Since: fsm.VersionTxn, Needs: mayWatch, ReadOnly: true, keys: 1, args: 2},

	CommandPublish:      {Since: fsm.VersionMessages, Needs: auth.MayData, keys: 1, args: 2, InScripts: exactly(2)},
	CommandShardPublish: {Since: fsm.VersionMessages, Needs: auth.MayData, keys: 1, args: 2, InScripts: exactly(2)},

	CommandEval:         {Since: fsm.VersionTxn, Needs: auth.MayScript, args: 2, Script: BySource, frees: true},
	CommandEvalSHA:      {Since: fsm.VersionTxn, Needs: auth.MayScript, args: 2, Script: BySHA, frees: true},
	CommandEvalRO:       {Since: fsm.VersionTxn, Needs: auth.MayScript, args: 2, Script: BySource, ReadOnly: true},
	CommandEvalSHARO:    {Since: fsm.VersionTxn, Needs: auth.MayScript, args: 2, Script: BySHA, ReadOnly: true},
	CommandScriptLoad:   {Since: fsm.VersionTxn, Needs: auth.MayScript, args: 1},
	CommandScriptExists: {Since: fsm.VersionTxn, Needs: auth.MayScript, ReadOnly: true},
	CommandScriptFlush:  {Since: fsm.VersionTxn, Needs: auth.MayAdmin},

	CommandFCall:          {Since: fsm.VersionFunctions, Needs: auth.MayScript, args: 2, Script: ByName, frees: true},
	CommandFCallRO:        {Since: fsm.VersionFunctions, Needs: auth.MayScript, args: 2, Script: ByName, ReadOnly: true},
	CommandFunctionLoad:   {Since: fsm.VersionFunctions, Needs: auth.MayScript, args: 1},
	CommandFunctionList:   {Since: fsm.VersionFunctions, Needs: auth.MayScript, ReadOnly: true},
	CommandFunctionDelete: {Since: fsm.VersionFunctions, Needs: auth.MayScript, args: 1},
	CommandFunctionFlush:  {Since: fsm.VersionFunctions, Needs: auth.MayAdmin},
}

func init() {
	for _, name := range request.Names() {
		row, ok := commands[name]
		if !ok {
			panic("call: the command " + name + " has no row in commands")
		}
		row.Typed = true
	}
	for _, cmd := range data.Commands {
		commands[cmd.Name] = &CommandInfo{
			Since: cmd.Since, Needs: auth.MayData, ReadOnly: cmd.Access == data.Reads, Data: cmd, InScripts: cmd.Accepts,
			keys: cmd.Keys, keyStep: cmd.KeyStep, counted: cmd.Counted,
		}
	}
}

func exactly(n int) func(int) bool { return func(args int) bool { return args == n } }
func atLeast(n int) func(int) bool { return func(args int) bool { return args >= n } }

// CommandNames returns the names in the command table, sorted.
func CommandNames() []string { return slices.Sorted(maps.Keys(commands)) }

var unknownCommand CommandInfo

// CommandOf returns the row that a Command names, or a zero row.
func CommandOf(c *Call) *CommandInfo {
	b := c.Body
	if b.command == nil && len(b.Args) > 0 {
		b.command = commands[string(b.Args[0])]
	}
	return cmp.Or(b.command, &unknownCommand)
}

// IsCommand reports whether a call is the command with a name.
func IsCommand(c *Call, name string) bool {
	return c.Op == Command && len(c.Body.Args) > 0 && string(c.Body.Args[0]) == name
}

// Runnable reports whether a Command is known, and has the arguments that its row requires.
func Runnable(c *Call) bool {
	cmd := CommandOf(c)
	return cmd != &unknownCommand && len(c.Body.Args) > max(cmd.keys, cmd.args)
}

// ForRequest returns the call of a typed command.
func ForRequest(q request.Request) Call {
	return Call{Op: Command, Body: &Body{Args: request.Encode(q)}}
}

// Proposes reports whether a call replaces the policy document.
func Proposes(c *Call) bool {
	return c.Op == Command && CommandOf(c).document == proposedDocument && len(c.Body.Args) > 1
}

// Proposed returns the document that such a call puts in force, or nil until it has been compiled.
func Proposed(c *Call) *policy.Compiled { return c.Body.proposed }

// SetProposed notes that document. It also raises the call's [Level] to what the document needs.
func SetProposed(c *Call, doc *policy.Compiled) { c.Body.proposed = doc }

// ReadsDocument reports whether a call waits for the current policy document to be compiled.
func ReadsDocument(c *Call) bool {
	if c.Op == Command {
		return CommandOf(c).document == currentDocument
	}
	return c.Op == Check || c.anySub(ReadsDocument)
}

// commandEarly reports whether a command is on data or runs a script. Loading a script is
// synchronous, so that a client can rely on its hash.
func commandEarly(c *Call) bool {
	cmd := CommandOf(c)
	return cmd.Needs&auth.MayData != 0 || cmd.Script != NoScript
}

func commandKeys(c *Call, i int) ([]byte, bool) {
	cmd := CommandOf(c)
	if cmd.counted && len(c.Body.Args) > 1 {
		keys := data.CountedKeys(c.Body.Args[1:])
		if i >= len(keys) {
			return nil, false
		}
		return keys[i], true
	}
	at := 1 + i*max(1, cmd.keyStep)
	if at >= len(c.Body.Args) || (cmd.keyStep == 0 && i >= cmd.keys) {
		return nil, false
	}
	return c.Body.Args[at], true
}

// commandVariant tells commands apart by their name, and scripts by their text, hash or name.
func commandVariant(c *Call) uint64 {
	args := c.Body.Args
	switch {
	case len(args) > 1 && CommandOf(c).Script != NoScript:
		return maphash.Bytes(variantSeed, args[1])
	case len(args) > 0:
		return maphash.Bytes(variantSeed, args[0])
	}
	return 0
}
