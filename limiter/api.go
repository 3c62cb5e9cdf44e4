package limiter

import "limitd/limiter/internal/engine"

// The names in this file are defined and documented in limiter/internal/engine.

// Calls and their answers.
type (
	Call        = engine.Call
	Op          = engine.Op
	Status      = engine.Status
	Body        = engine.Body
	Part        = engine.Part
	Owner       = engine.Owner
	Origin      = engine.Origin
	Reply       = engine.Reply
	Hold        = engine.Hold
	Action      = engine.Action
	Outcome     = engine.Outcome
	ActualCost  = engine.ActualCost
	LeaseTerms  = engine.LeaseTerms
	PolicyCheck = engine.PolicyCheck
	Item        = engine.Item
	Result      = engine.Result
	Hit         = engine.Hit
)

// The state of policies, as it is listed.
type (
	PolicyVersion = engine.PolicyVersion
	RuleState     = engine.RuleState
	Outlook       = engine.Outlook
	LimitState    = engine.LimitState
	BudgetState   = engine.BudgetState
	Override      = engine.Override
	Ban           = engine.Ban
	Banned        = engine.Banned
	Credit        = engine.Credit
	Grant         = engine.Grant
	Usage         = engine.Usage
	UsageQuery    = engine.UsageQuery
	LiveHold      = engine.LiveHold
	Event         = engine.Event
	EventPage     = engine.EventPage
	Refund        = engine.Refund
	Adjustment    = engine.Adjustment
	Purged        = engine.Purged
)

// Limits is a cache of limit expressions.
type Limits = engine.Limits

// Offline decides calls on a private table, at times that its caller chooses.
type Offline = engine.Offline

// Operations.
const (
	Take     = engine.Take
	Reset    = engine.Reset
	Exists   = engine.Exists
	Type     = engine.Type
	TTL      = engine.TTL
	Flush    = engine.Flush
	FlushAll = engine.FlushAll
	TakeAll  = engine.TakeAll
	List     = engine.List
	Exec     = engine.Exec
	Command  = engine.Command
	Settle   = engine.Settle
	Check    = engine.Check
	Lease    = engine.Lease
	Drain    = engine.Drain
)

// How a call ended.
const (
	OK           = engine.OK
	TryAgain     = engine.TryAgain
	InDoubt      = engine.InDoubt
	ClusterDown  = engine.ClusterDown
	Busy         = engine.Busy
	OOM          = engine.OOM
	Loading      = engine.Loading
	LogFull      = engine.LogFull
	IDTaken      = engine.IDTaken
	IDUnknown    = engine.IDUnknown
	IDsFull      = engine.IDsFull
	Upgrading    = engine.Upgrading
	KeyFull      = engine.KeyFull
	TooLarge     = engine.TooLarge
	Unsupported  = engine.Unsupported
	NeedsUpgrade = engine.NeedsUpgrade
	Invalid      = engine.Invalid
	NoPolicy     = engine.NoPolicy
	Conflict     = engine.Conflict
	HoldTaken    = engine.HoldTaken
	HoldUnknown  = engine.HoldUnknown
	HoldsFull    = engine.HoldsFull
	WrongType    = engine.WrongType
	Forbidden    = engine.Forbidden
)

// Names of the [Command] operations.
const (
	CommandPolicySet      = engine.CommandPolicySet
	CommandPolicyRollback = engine.CommandPolicyRollback
	CommandPolicyGet      = engine.CommandPolicyGet
	CommandPolicyList     = engine.CommandPolicyList
	CommandPolicyHistory  = engine.CommandPolicyHistory
	CommandExplain        = engine.CommandExplain
	CommandOverride       = engine.CommandOverride
	CommandPolicyReset    = engine.CommandPolicyReset
	CommandNotedOverride  = engine.CommandNotedOverride
	CommandNotedReset     = engine.CommandNotedReset
	CommandBan            = engine.CommandBan
	CommandUnban          = engine.CommandUnban
	CommandCreditAdd      = engine.CommandCreditAdd
	CommandCreditRevoke   = engine.CommandCreditRevoke
	CommandCreditList     = engine.CommandCreditList
	CommandCancelOfRule   = engine.CommandCancelOfRule
	CommandCancelOfKey    = engine.CommandCancelOfKey
	CommandRefund         = engine.CommandRefund
	CommandAdjust         = engine.CommandAdjust
	CommandPurge          = engine.CommandPurge
	CommandEvents         = engine.CommandEvents
	CommandSignal         = engine.CommandSignal
	CommandCalendar       = engine.CommandCalendar
	CommandCalendarOffset = engine.CommandCalendarOffset
	CommandKeys           = engine.CommandKeys
	CommandWatch          = engine.CommandWatch
	CommandUnchanged      = engine.CommandUnchanged
	CommandEval           = engine.CommandEval
	CommandEvalSHA        = engine.CommandEvalSHA
	CommandEvalRO         = engine.CommandEvalRO
	CommandEvalSHARO      = engine.CommandEvalSHARO
	CommandScriptLoad     = engine.CommandScriptLoad
	CommandScriptExists   = engine.CommandScriptExists
	CommandScriptFlush    = engine.CommandScriptFlush
)

// Bounds and markers of the operations on callers.
const (
	MaxEventPage = engine.MaxEventPage
	MaxUsagePage = engine.MaxUsagePage
	MaxNote      = engine.MaxNote
	Drops        = engine.Drops
	Caution      = engine.Caution
	EventPolicy  = engine.EventPolicy
)

// Types of a [Reply].
const (
	ReplyNull   = engine.ReplyNull
	ReplyInt    = engine.ReplyInt
	ReplyBulk   = engine.ReplyBulk
	ReplyStatus = engine.ReplyStatus
	ReplyError  = engine.ReplyError
	ReplyArray  = engine.ReplyArray
)

// Settling a [Hold].
const (
	Commit     = engine.Commit
	Cancel     = engine.Cancel
	Renew      = engine.Renew
	Abandon    = engine.Abandon
	NoOutcome  = engine.NoOutcome
	Success    = engine.Success
	Failure    = engine.Failure
	CostOfCall = engine.CostOfCall
	CostOfNext = engine.CostOfNext
)

// Limits and special values.
const (
	MaxParts            = engine.MaxParts
	MaxID               = engine.MaxID
	MaxHolds            = engine.MaxHolds
	MaxOverrides        = engine.MaxOverrides
	MaxSignals          = engine.MaxSignals
	CommandPublish      = engine.CommandPublish
	CommandShardPublish = engine.CommandShardPublish
	MaxKeysRecords      = engine.MaxKeysRecords
	KeptVersions        = engine.KeptVersions
	Namespaces          = engine.Namespaces
	DefaultLeaseTTL     = engine.DefaultLeaseTTL
	NoKey               = engine.NoKey
	Unlimited           = engine.Unlimited
	NoEffect            = engine.NoEffect
)

// NewOffline returns an empty limiter without a cluster.
func NewOffline(cfg Config) *Offline { return engine.NewOffline(cfg.bounds(), &documents{}) }

// OwnerOf returns the owner for a user's name.
func OwnerOf(user string) Owner { return engine.OwnerOf(user) }

// RefundCall returns the call that refunds a valid check, which has its ID.
func RefundCall(check *Call) (Call, error) { return engine.RefundCall(check) }

// RefundOf reads the reply of that call.
func RefundOf(reply Reply) Refund { return engine.RefundOf(reply) }

// CheckParts returns an error if two parts of a TakeAll share a record.
func CheckParts(parts []Part) error { return engine.CheckParts(parts) }

// MemoryReserve is the part of a memory limit that only policy checks and administration can use.
func MemoryReserve(limit int64) int64 { return engine.MemoryReserve(limit) }

// Millis rounds a wait up to milliseconds. algo.Never stays -1.
func Millis(ns int64) int64 { return engine.Millis(ns) }

// TTLMillis is the reply of PTTL for the N of a [TTL] call.
func TTLMillis(n int64) int64 { return engine.TTLMillis(n) }

// TTLSeconds is the reply of TTL for the same.
func TTLSeconds(n int64) int64 { return engine.TTLSeconds(n) }

// TypeName is the reply of TYPE for the N of a [Type] call.
func TypeName(n int64) string { return engine.TypeName(n) }
