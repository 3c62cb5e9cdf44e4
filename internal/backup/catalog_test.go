package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/internal/backup/s3"
	"limitd/snapshot"
)

// parse makes objects from words such as "b<a:2:70@30". That is a backup of cluster b, which was restored from a,
// in generation 2 at index 70, and 30 hours after some midnight. A "!" in front truncates it, and a "+" at
// the end raises its term.
func parse(text string) (all []Entry, words map[string]string) {
	var objects []s3.Object
	words = map[string]string{}
	for word := range strings.FieldsSeq(text) {
		rest, truncated := strings.CutPrefix(word, "!")
		clusters, numbers, _ := strings.Cut(rest, ":")
		info, source, hours := snapshot.Info{Bytes: 100}, "", 0
		fmt.Sscanf(numbers, "%d:%d@%d", &info.Header.Generation, &info.Header.Last, &hours)
		info.Header.ClusterID[0] = clusters[0]
		info.Header.T = time.Date(2027, 1, 1, hours, 0, 0, 0, time.UTC).UnixNano()
		if len(clusters) > 1 {
			source = fmt.Sprintf("%x", [16]byte{clusters[2]})
		}
		o := s3.Object{Name: newName(info, source, 1+uint64(strings.Count(word, "+"))), Size: info.Bytes, Uploaded: TimeOf(info.Header)}
		if truncated {
			o.Size--
		}
		objects = append(objects, o)
		words[o.Name], words[word] = word, o.Name
	}
	return entries(append(objects, s3.Object{Name: markerName}, s3.Object{Name: "mine.snapshot"})), words
}

func TestPrefixStandsForTheLastDescendant(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "",
		"a:1:9@1 a:1:10@2":              "a:1:10@2",
		"a:1:9@1 !a:1:10@2":             "a:1:9@1",
		"a:1:12@3 a:1:11@2+":            "a:1:11@2+", // a deposed leader's log
		"a:1:90@3 a:2:10@2":             "a:2:10@2",
		"a:1:90@1 b<a:1:8@2 c<b:1:5@3":  "c<b:1:5@3",
		"a:1:90@1 b<a:1:8@2 b:1:9@3":    "b:1:9@3",
		"a:1:90@1 !b<a:1:8@2":           "a:1:90@1",
		"a:1:90@1 !b<a:1:8@2 c<b:1:5@3": "c<b:1:5@3",
		"a:1:90@1 b:1:5@2":              "a:1:90@1 b:1:5@2",    // it has come back empty
		"a:1:90@1 b<a:1:8@2 c<a:1:5@3":  "b<a:1:8@2 c<a:1:5@3", // two restores of one cluster
		"a:1:90@1 b<a:1:8@2 a:1:99@3":   "b<a:1:8@2 a:1:99@3",  // a rehearsal
		"b<a:1:8@2 a:1:99@3 b<a:1:9@4":  "a:1:99@3 b<a:1:9@4",
	} {
		all, words := parse(text)
		var got []string
		for _, e := range heads(all) {
			got = append(got, words[e.Name])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %s", text, got, want)
		}
	}
}

// The last backup of each list has just been uploaded, and three days are kept.
func TestOnlyOwnEarlierBackupsExpire(t *testing.T) {
	for text, want := range map[string]string{
		"a:1:1@1":                  "",
		"a:1:1@1 a:1:2@2 a:1:3@20": "",
		"a:1:1@1 a:1:2@2 a:1:3@25 a:1:4@26 a:1:5@40 a:1:6@60": "a:1:2@2 a:1:4@26",
		"!a:1:1@1 a:1:2@2 a:1:3@60":                           "!a:1:1@1",
		"a:1:1@1 b:1:1@1 a:1:2@99":                            "a:1:1@1",
		"a:1:1@1 b<a:1:2@99":                                  "",
		"a:2:1@1 a:1:2@99":                                    "", // an ancestor that was only cut off
		"a:1:1@1 !a:1:2@99":                                   "",
	} {
		all, words := parse(text)
		var got []string
		for _, name := range expired(all, words[text[strings.LastIndex(text, " ")+1:]], 72*time.Hour) {
			got = append(got, words[name])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q expire, want %s", text, got, want)
		}
	}
}

// The last backup of each list has just been uploaded.
func TestForeignUploadsAndPreviousBackups(t *testing.T) {
	for text, want := range map[string][2]string{
		"a:1:1@1":                             {"", ""},
		"a:1:1@1 !a:1:2@2 a:1:3@3":            {"", "a:1:1@1"},
		"a:1:9@1 a:2:2@2":                     {"", "a:1:9@1"}, // a recovery
		"a:1:1@1 a:1:9@2 b<a:1:2@3":           {"", ""},        // a restore
		"a:1:9@1 b<a:1:2@2 b<a:1:3@3":         {"", "b<a:1:2@2"},
		"a:1:9@1 b<a:1:2@2 a:1:10@3":          {"b<a:1:2@2", "a:1:9@1"}, // a staging copy
		"b<a:1:2@2 a:1:10@3 b<a:1:3@4":        {"a:1:10@3", "b<a:1:2@2"},
		"a:1:1@1 b:1:99@2 a:1:2@3":            {"b:1:99@2", "a:1:1@1"},
		"a:1:9@1 b<a:1:2@2 a:1:10@3 a:1:11@4": {"", "a:1:10@3"}, // it has stopped
	} {
		all, words := parse(text)
		last := words[text[strings.LastIndex(text, " ")+1:]]
		if got := [2]string{words[foreignUpload(all, last).Name], words[before(all, last).Name]}; got != want {
			t.Errorf("%s: the foreign and the previous backup are %q, want %q", text, got, want)
		}
	}
}

func TestNameOfVersion1(t *testing.T) {
	a, b := strings.Repeat("a", 32), strings.Repeat("b", 32)
	o := s3.Object{Name: "v1-20270102T030405Z-" + b + "-g2-t3-i70-from-" + a + "-100-ABCDEFGH.snapshot", Size: 100}
	want := Entry{o, time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC), b, a, 2, 3, 70, true}
	if got := entries([]s3.Object{o}); !slices.Equal(got, []Entry{want}) {
		t.Errorf("got %+v", got)
	}
}
