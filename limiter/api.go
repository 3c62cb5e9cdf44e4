package limiter

import (
	"limitd/internal/request"
	"limitd/limiter/internal/admin"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/forward"
	"limitd/limiter/internal/keyspace"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/node"
	"limitd/limiter/internal/rounds"
	"limitd/limiter/internal/scripting"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
	"limitd/limiter/internal/traffic"
)

// The names in this file are defined and documented in the packages that they refer to.

// What a limiter needs of its node. [New] requires a Proposer and a Router. If they lack the other
// methods of Cluster, it assumes that the leader never changes, so assert that a Raft node is a Cluster.
type (
	Proposer = node.Proposer
	Router   = node.Router
	Cluster  = node.Cluster
)

// Plain keys and their traffic.
type (
	Key      = listing.Key
	KeyValue = listing.Value
	KeyLimit = listing.KeyLimit
	Prefix   = keyspace.Prefix
	KeyCalls = traffic.KeyCalls
	Script   = traffic.Script
)

// ProbeKey is the key that readiness checks read.
const ProbeKey = call.ProbeKey

// Calls and their answers.
type (
	Call        = call.Call
	Op          = call.Op
	Status      = call.Status
	Body        = call.Body
	Part        = call.Part
	Owner       = call.Owner
	Origin      = call.Origin
	Reply       = call.Reply
	Hold        = call.Hold
	Action      = call.Action
	Outcome     = call.Outcome
	ActualCost  = call.ActualCost
	LeaseTerms  = call.LeaseTerms
	PolicyCheck = call.PolicyCheck
	Item        = call.Item
	Result      = call.Result
	Hit         = call.Hit
)

// The state of policies, as it is listed.
type (
	PolicyVersion = document.PolicyVersion
	RuleState     = listing.RuleState
	Outlook       = listing.Outlook
	LimitState    = listing.LimitState
	BudgetState   = listing.BudgetState
	Override      = listing.Override
	Ban           = ban.Ban
	Banned        = admin.Banned
	Credit        = admin.Credit
	Grant         = admin.Grant
	Usage         = listing.Usage
	UsageQuery    = listing.UsageQuery
	LiveHold      = listing.LiveHold
	Event         = event.Event
	EventPage     = event.EventPage
	Refund        = check.Refund
	Adjustment    = admin.Adjustment
	Purged        = admin.Purged
)

// What a client keeps in order to resend a batch, or to confirm its early answers.
type (
	Slot     = call.Slot
	Attempt  = forward.Attempt
	Receipts = forward.Receipts
)

// AsyncStats describe the asynchronous calls that a leader has decided.
type AsyncStats = rounds.AsyncStats

// Limits is a cache of limit expressions.
type Limits = call.Limits

// Offline decides calls on a private table, at times that its caller chooses.
type Offline = engine.Offline

// Operations.
const (
	Take     = call.Take
	Reset    = call.Reset
	Exists   = call.Exists
	Type     = call.Type
	TTL      = call.TTL
	Flush    = call.Flush
	FlushAll = call.FlushAll
	TakeAll  = call.TakeAll
	List     = call.List
	Exec     = call.Exec
	Command  = call.Command
	Settle   = call.Settle
	Check    = call.Check
	Lease    = call.Lease
	Drain    = call.Drain
)

// How a call ended.
const (
	OK           = call.OK
	TryAgain     = call.TryAgain
	InDoubt      = call.InDoubt
	ClusterDown  = call.ClusterDown
	Busy         = call.Busy
	OOM          = call.OOM
	Loading      = call.Loading
	LogFull      = call.LogFull
	IDTaken      = call.IDTaken
	IDUnknown    = call.IDUnknown
	IDsFull      = call.IDsFull
	Upgrading    = call.Upgrading
	KeyFull      = call.KeyFull
	TooLarge     = call.TooLarge
	Unsupported  = call.Unsupported
	NeedsUpgrade = call.NeedsUpgrade
	Invalid      = call.Invalid
	NoPolicy     = call.NoPolicy
	Conflict     = call.Conflict
	HoldTaken    = call.HoldTaken
	HoldUnknown  = call.HoldUnknown
	HoldsFull    = call.HoldsFull
	WrongType    = call.WrongType
	Forbidden    = call.Forbidden
)

// Names of the [Command] operations.
const (
	CommandPolicySet      = request.NameSetPolicies
	CommandPolicyRollback = request.NameRollBack
	CommandPolicyGet      = request.NameGetPolicies
	CommandPolicyList     = request.NameListPolicies
	CommandPolicyHistory  = request.NamePolicyHistory
	CommandExplain        = request.NameExplain
	CommandOverride       = request.NameOverride
	CommandPolicyReset    = request.NameReset
	CommandNotedOverride  = request.NameNotedOverride
	CommandNotedReset     = request.NameNotedReset
	CommandBan            = request.NameBan
	CommandUnban          = request.NameUnban
	CommandCreditAdd      = request.NameAddCredit
	CommandCreditRevoke   = request.NameRevokeCredit
	CommandCreditList     = request.NameListCredits
	CommandCancelOfRule   = request.NameCancelOfRule
	CommandCancelOfKey    = request.NameCancelOfKey
	CommandRefund         = request.NameRefund
	CommandAdjust         = request.NameAdjust
	CommandPurge          = request.NamePurge
	CommandEvents         = request.NameEvents
	CommandSignal         = request.NameSignal
	CommandCalendar       = request.NameSetCalendar
	CommandConfirmBackup  = request.NameConfirmBackup
	CommandGetSwitches    = request.NameGetSwitches
	CommandPauseSwitch    = request.NamePauseSwitch
	CommandSetSwitch      = request.NameSetSwitch
	CommandFence          = request.NameFence
	CommandCalendarOffset = request.NameGetCalendar
	CommandKeys           = call.CommandKeys
	CommandWatch          = call.CommandWatch
	CommandUnchanged      = call.CommandUnchanged
	CommandEval           = call.CommandEval
	CommandEvalSHA        = call.CommandEvalSHA
	CommandEvalRO         = call.CommandEvalRO
	CommandEvalSHARO      = call.CommandEvalSHARO
	CommandScriptLoad     = call.CommandScriptLoad
	CommandScriptExists   = call.CommandScriptExists
	CommandScriptFlush    = call.CommandScriptFlush
	CommandFCall          = call.CommandFCall
	CommandFCallRO        = call.CommandFCallRO
	CommandFunctionLoad   = call.CommandFunctionLoad
	CommandFunctionList   = call.CommandFunctionList
	CommandFunctionDelete = call.CommandFunctionDelete
	CommandFunctionFlush  = call.CommandFunctionFlush
)

// Bounds and markers of the operations on callers.
const (
	MaxEventPage = event.MaxPage
	MaxUsagePage = listing.MaxUsagePage
	MaxNote      = request.MaxNote
	Drops        = request.Drops
	Caution      = request.Caution
	EventPolicy  = event.Policy
)

// Types of a [Reply].
const (
	ReplyNull   = call.ReplyNull
	ReplyInt    = call.ReplyInt
	ReplyBulk   = call.ReplyBulk
	ReplyStatus = call.ReplyStatus
	ReplyError  = call.ReplyError
	ReplyArray  = call.ReplyArray
)

// Settling a [Hold].
const (
	Commit     = call.Commit
	Cancel     = call.Cancel
	Renew      = call.Renew
	Abandon    = call.Abandon
	NoOutcome  = call.NoOutcome
	Success    = call.Success
	Failure    = call.Failure
	CostOfCall = call.CostOfCall
	CostOfNext = call.CostOfNext
)

// Limits and special values.
const (
	MaxParts            = call.MaxParts
	MaxID               = call.MaxID
	MaxHolds            = counter.MaxHolds
	MaxOverrides        = admin.MaxOverrides
	MaxSignals          = admin.MaxSignals
	CommandPublish      = call.CommandPublish
	CommandShardPublish = call.CommandShardPublish
	MaxKeysRecords      = scripting.MaxKeysRecords
	KeptVersions        = document.KeptVersions
	Namespaces          = call.Namespaces
	DefaultLeaseTTL     = call.DefaultLeaseTTL
	NoKey               = call.NoKey
	Unlimited           = call.Unlimited
	NoEffect            = request.NoEffect
)

// NewOffline returns an empty limiter without a cluster.
func NewOffline(cfg Config) *Offline { return engine.NewOffline(cfg.bounds(), &documents{}) }

// ReadReceipts decodes what [Receipts.Append] has written.
func ReadReceipts(b []byte) (r Receipts, ok bool) { return forward.ReadReceipts(b) }

// OwnerOf returns the owner for a user's name.
func OwnerOf(user string) Owner { return call.OwnerOf(user) }

// RefundCall returns the call that refunds a valid check, which has its ID.
func RefundCall(c *Call) (Call, error) { return check.RefundCall(c) }

// RefundOf reads the reply of that call.
func RefundOf(reply Reply) Refund { return check.RefundOf(reply) }

// CheckParts returns an error if two parts of a TakeAll share a record.
func CheckParts(parts []Part) error { return call.CheckParts(parts) }

// MemoryReserve is the part of a memory limit that only policy checks and administration can use.
func MemoryReserve(limit int64) int64 { return state.MemoryReserve(limit) }

// Millis rounds a wait up to milliseconds. algo.Never stays -1.
func Millis(ns int64) int64 { return state.Millis(ns) }

// TTLMillis is the reply of PTTL for the N of a [TTL] call.
func TTLMillis(n int64) int64 { return take.TTLMillis(n) }

// TTLSeconds is the reply of TTL for the same.
func TTLSeconds(n int64) int64 { return take.TTLSeconds(n) }

// TypeName is the reply of TYPE for the N of a [Type] call.
func TypeName(n int64) string { return take.TypeName(n) }
