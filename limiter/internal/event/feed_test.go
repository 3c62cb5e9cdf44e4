package event_test

import (
	"slices"
	"testing"

	"limitd/internal/request"
	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/state/statetest"
)

func ids(page event.EventPage) (all []int64) {
	for _, e := range page.Events {
		all = append(all, e.ID)
	}
	return all
}

func TestTheFeedIsReadInOrderAndInPages(t *testing.T) {
	db := checktest.New(t, `policy.p.rule = {name = "r", by = "user", limits = "1/1h"}`)
	feed := event.New(db.Tx)
	for _, e := range []event.Event{
		{Type: event.Block, Policy: "p"}, {Type: event.Ban, Policy: "other"}, {Type: event.Threshold, Policy: "p"}, {Type: event.Reset, Policy: "p"},
	} {
		db.Must(feed.Add(e))
	}
	q := request.Events{Policy: "p", Count: 2}
	page, err := feed.Read(&q, db.Documents)
	if err != nil || !slices.Equal(ids(page), []int64{1, 3}) || !page.More {
		t.Fatalf("the first page is %+v, error %v", page, err)
	}
	q.After = page.Next
	page, err = feed.Read(&q, db.Documents)
	if err != nil || !slices.Equal(ids(page), []int64{4}) || page.More {
		t.Errorf("the last page is %+v, error %v", page, err)
	}
}

func TestAFloodOfOneClassKeepsTheOthers(t *testing.T) {
	db := statetest.New(t)
	feed := event.New(db.Tx)
	add := func(eventType string) {
		if err := feed.Add(event.Event{Type: eventType}); err != nil {
			t.Fatal(err)
		}
	}
	add(event.Ban)
	add(event.Ban)
	for range event.Kept + 5 {
		add(event.Block)
	}
	page, err := feed.Read(&request.Events{After: 1, Count: 2}, nil)
	if err != nil || !slices.Equal(ids(page), []int64{2, 8}) || !slices.Equal(page.Missed, []string{"block"}) {
		t.Errorf("IDs %v, missed %v, error %v; want the ban, then the sixth block", ids(page), page.Missed, err)
	}
}
