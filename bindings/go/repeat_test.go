// The retry loop that [quorate.Pick.ShouldRetry] prescribes.

package quorate_test

import (
	"fmt"
	"testing"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

func TestARetryLoopTriesEachInstanceOnce(t *testing.T) {
	client := open(t)
	for count := 1; count <= 2; count++ {
		kit.Must(client.Register(t.Context(), t.Name(), fmt.Sprint("h:", count), nil))
		kit.Eventually(t, "all are discovered", func() bool { return len(instances(t, client)) == count })
		var tried []string
		for again := true; again; {
			pick := kit.Must(client.Pick(t.Name(), &quorate.PickOptions{Exclude: tried}))
			if tried != nil && !pick.MayRetry() {
				break
			}
			tried = append(tried, pick.ID())
			check(t, pick.Report(quorate.OutcomeFail))
			again = pick.ShouldRetry(quorate.OutcomeFail, quorate.CallProgress{Attempts: len(tried), Idempotent: true, Retries: 5})
		}
		kit.Equal(t, "attempts", len(tried), count)
		kit.Equal(t, "the budget alone", client.MayRetry(t.Name()), true)
	}
}
