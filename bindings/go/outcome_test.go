package quorate_test

import (
	"testing"
	"time"

	"quorate.io/quorate"
)

func TestAnOversizedGRPCMessageIsNoOverload(t *testing.T) {
	if outcome, wait := quorate.GRPCOutcome(8, "busy", "250"); outcome != quorate.OutcomeOverloaded || wait != 250*time.Millisecond {
		t.Errorf("a busy server: %v, %v", outcome, wait)
	}
	if outcome, _ := quorate.GRPCOutcome(8, "message larger than max", ""); outcome != quorate.OutcomeOK {
		t.Errorf("an oversized message: %v", outcome)
	}
}
