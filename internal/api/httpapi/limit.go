package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"limitd/algo"
	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/limiter"
)

// options are the fields that take and check share.
type options struct {
	Peek  bool    `json:"peek"`
	ID    *string `json:"id"`
	NewID bool    `json:"new_id"`
	IDTTL string  `json:"id_ttl"`
	Hold  *string `json:"hold"`
	TTL   string  `json:"ttl"`
	Wait  string  `json:"wait"`
}

type keyLimit struct {
	Key   *string `json:"key"`
	Limit string  `json:"limit"`
	Cost  *int64  `json:"cost"`
}

func (s *Server) part(k keyLimit) (p limiter.Part, err error) {
	if k.Key == nil || *k.Key == "" || k.Limit == "" {
		return p, errors.New(`key and limit are required, as in {"key": "user:42", "limit": "100/1m"}`)
	}
	if p.Limit, err = s.cfg.Service.Parse([]byte(k.Limit)); err != nil {
		return p, fmt.Errorf("limit %w", err)
	}
	p.Key = []byte(*k.Key)
	p.Cost, err = costOf(k.Cost)
	return p, err
}

func costOf(cost *int64) (int64, error) {
	if cost == nil {
		return 1, nil
	}
	if *cost < 0 {
		return 0, fmt.Errorf("cost must be 0 or more, not %d", *cost)
	}
	return *cost, nil
}

// idOf returns the idempotency key from the body's id or the Idempotency-Key header.
func idOf(r *http.Request, id *string) ([]byte, error) {
	for _, value := range r.Header["Idempotency-Key"] {
		if text, err := strconv.Unquote(value); err == nil && value[0] == '"' {
			value = text
		}
		if id != nil && *id != value {
			return nil, errors.New("the request has two different values in id or Idempotency-Key")
		}
		id = &value
	}
	if id == nil {
		return nil, nil
	}
	return []byte(*id), syntax.CheckID([]byte(*id), false)
}

// duration reads an optional duration, in ns.
func duration(field, text string, most time.Duration) (int64, error) {
	if text == "" || field == "wait" && (text == "0" || text == "0s" || text == "0ms") {
		return 0, nil
	}
	d, err := algo.ParseDuration(text, int64(most))
	if err != nil {
		return 0, fmt.Errorf("%s %w", field, err)
	}
	return d, nil
}

func (s *Server) take(w http.ResponseWriter, r *http.Request, u *auth.User) (err error) {
	var q struct {
		keyLimit
		options
		Limits []keyLimit `json:"limits"`
		Force  bool       `json:"force"`
		DB     uint8      `json:"db"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	chunk, call := service.NewCall(limiter.Take)
	defer service.Recycle(chunk)
	call.NS, call.Force = q.DB, q.Force
	switch {
	case q.Limits == nil:
		p, err := s.part(q.keyLimit)
		if err != nil {
			return err
		}
		if call.Key = p.Key; q.Hold == nil {
			call.Limit, call.Cost = p.Limit, p.Cost
		} else {
			call.Op, call.Parts = limiter.TakeAll, []limiter.Part{p}
		}
	case q.Limit != "" || len(q.Limits) == 0 || len(q.Limits) > limiter.MaxParts:
		return fmt.Errorf("give either limit, or limits with 1 to %d items", limiter.MaxParts)
	default:
		call.Op, call.Parts = limiter.TakeAll, chunk.NewParts(len(q.Limits))
		for i, k := range q.Limits {
			if call.Parts[i], err = s.part(keyLimit{cmp.Or(k.Key, q.Key), k.Limit, cmp.Or(k.Cost, q.Cost)}); err != nil {
				return fmt.Errorf("limits.%d: %w", i, err)
			}
		}
		call.Key = call.Parts[0].Key
	}
	return s.decide(w, r, u, chunk, &q.options)
}

func (s *Server) check(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	chunk, _ := service.NewCall(limiter.Check)
	defer service.Recycle(chunk)
	o, err := readCheck(w, r, chunk)
	if err != nil {
		return err
	}
	return s.decide(w, r, u, chunk, &o)
}

// readCheck decodes the body into the call of a chunk, and returns the options.
func readCheck(w http.ResponseWriter, r *http.Request, chunk *limiter.Chunk) (options, error) {
	var q struct {
		options
		Attributes attributes `json:"attributes"`
		Cost       *int64     `json:"cost"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return options{}, err
	}
	cost, err := costOf(q.Cost)
	if err != nil {
		return options{}, fmt.Errorf("%w: to undo a check, send it again with its id to /v1/check/{policy}/refund", err)
	}
	call := &chunk.Calls[0]
	call.Body = chunk.NewCheck([]byte(r.PathValue("policy")))
	item := call.Body.Check.AddItem(cost)
	item.Attrs = q.Attributes.appendTo(item.Attrs)
	return q.options, nil
}

// decide completes a call with its options and answers it.
func (s *Server) decide(w http.ResponseWriter, r *http.Request, u *auth.User, chunk *limiter.Chunk, o *options) error {
	call := &chunk.Calls[0]
	wait, err := s.applyOptions(r, call, o)
	if err != nil {
		return err
	}
	decide := func(cancel <-chan struct{}) error { return s.cfg.Service.Decide(u, chunk, wait, cancel) }
	if err := s.await(w, r, u, wait, decide); err != nil {
		return err
	}
	s.tellRole(w)
	s.writeDecision(w, call)
	return nil
}

// applyOptions completes a call, and returns how long it may wait.
func (s *Server) applyOptions(r *http.Request, call *limiter.Call, o *options) (time.Duration, error) {
	svc := s.cfg.Service
	if o.Peek || o.Hold != nil { // already safe to repeat, and some clients send the header with every POST
		r.Header.Del("Idempotency-Key")
	}
	id, badID := idOf(r, o.ID)
	idTTL, badIDTTL := duration("id_ttl", o.IDTTL, svc.MaxHold())
	ttl, badTTL := duration("ttl", o.TTL, svc.MaxHold())
	wait, badWait := duration("wait", o.Wait, limiter.MaxWait)
	if err := cmp.Or(badID, badIDTTL, badTTL, badWait); err != nil {
		return 0, err
	}
	if call.Peek, call.ID = o.Peek, id; idTTL != 0 || ttl != 0 {
		call.Body = cmp.Or(call.Body, &limiter.Body{})
		call.Body.IDTTL = idTTL
	}
	call.NewID = o.NewID
	switch {
	case o.NewID && len(id) == 0:
		return 0, errors.New("new_id needs an id")
	case (o.Hold != nil) != (ttl != 0):
		return 0, errors.New(`hold and ttl go together, as in {"hold": "job-17", "ttl": "30s"}`)
	case o.Hold == nil:
	case *o.Hold == "." || *o.Hold == ".." || *o.Hold == "/":
		return 0, fmt.Errorf("hold %q could not be settled, because it cannot be a segment of a URL", *o.Hold)
	default:
		call.Body.Hold = limiter.Hold{Name: []byte(*o.Hold), TTL: ttl}
	}
	return time.Duration(wait), nil
}

// count runs a call and answers with its number under a name.
func (s *Server) count(w http.ResponseWriter, u *auth.User, name string, call limiter.Call) error {
	chunk := limiter.Chunk{Calls: []limiter.Call{call}}
	err := s.cfg.Service.Decide(u, &chunk, 0, nil)
	if call.Op == limiter.Settle {
		return answer(w, object{name: chunk.Calls[0].N == 1}, err)
	}
	return answer(w, object{name: chunk.Calls[0].N}, err)
}

func (s *Server) refund(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		keyLimit
		ID *string `json:"id"`
		DB uint8   `json:"db"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	p, badPart := s.part(q.keyLimit)
	if q.ID == nil && r.Header["Idempotency-Key"] != nil {
		return errors.New("a refund is safe to repeat only with the id of the charge in its body; Idempotency-Key is not enough")
	}
	r.Header.Del("Idempotency-Key")
	id, badID := idOf(r, q.ID)
	if err := cmp.Or(badPart, badID); err != nil {
		return err
	}
	if p.Cost == 0 {
		return errors.New("cost must be 1 or more: it is the number of units to refund")
	}
	return s.count(w, u, "refunded", limiter.Call{Op: limiter.Take, NS: q.DB, Key: p.Key, Limit: p.Limit, Cost: -p.Cost, ID: id, CountRefund: true})
}

func (s *Server) resetKey(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Key *string `json:"key"`
		DB  uint8   `json:"db"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	if q.Key == nil {
		return errors.New("key is required")
	}
	return s.count(w, u, "reset", limiter.Call{Op: limiter.Reset, NS: q.DB, Key: []byte(*q.Key)})
}
