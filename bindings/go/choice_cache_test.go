package quorate

import "testing"

func TestTheCacheKeepsTheLatestChoices(t *testing.T) {
	var cache choiceCache
	var latest choice
	for range 2*maxChoices + 5 {
		latest.number++
		if cache.get(latest.number) != nil {
			t.Fatalf("choice %d is known before it is added", latest.number)
		}
		cache.add(&choice{number: latest.number})
		oldest := max(latest.number, maxChoices) - maxChoices + 1
		if found := cache.get(oldest); found == nil || found.number != oldest {
			t.Fatalf("after choice %d, choice %d is %v", latest.number, oldest, found)
		}
	}
	if size := len(*cache.table.Load()); size != maxChoices {
		t.Errorf("the table has %d slots", size)
	}
}
