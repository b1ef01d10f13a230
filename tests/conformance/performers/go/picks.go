// Commands for picks, policies and admission.

package main

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"pick": func(_ context.Context, a arguments, out fields) {
			options := pickOptions(a)
			options.Sticky = nonZero(a, "sticky", a.text)
			pick := must(client(a).Pick(a.needed("service"), &options))
			if a.has("as") {
				bind(a, pick)
			} else {
				check(pick.Report(quorate.OutcomeCancelled))
			}
			out.set("address", pick.Address(), "id", pick.ID(), "state", pick.State())
			for key, name := range decisions(pick) {
				optional(out, key, name)
			}
			optional(out, "timeout_ms", pick.Timeout())
			optional(out, "try_timeout_ms", pick.TryTimeout())
			optional(out, "attempts", pick.Attempts())
			if outcomes := pick.RetryOn(); outcomes != nil {
				var names []string
				for _, outcome := range outcomes {
					names = append(names, string(outcome))
				}
				slices.Sort(names)
				out.set("retry_on", names)
			}
		},
		"report": func(_ context.Context, a arguments, _ fields) {
			options := quorate.ReportOptions{Latency: a.duration("latency_ms"), RetryAfter: a.duration("retry_after_ms")}
			check(named[*quorate.Pick](a, "pick").ReportWith(quorate.Outcome(a.needed("outcome")), options))
		},
		"may_retry": func(_ context.Context, a arguments, out fields) {
			if a.has("pick") {
				out.set("value", named[*quorate.Pick](a, "pick").MayRetry())
			} else {
				out.set("value", client(a).MayRetry(a.needed("service")))
			}
		},
		"pick_many": func(_ context.Context, a arguments, out fields) {
			for key, count := range pickMany(a) {
				out.set(key, count)
			}
		},
		"policy": func(_ context.Context, a arguments, out fields) {
			if policy := must(client(a).Policy(a.needed("service"))); policy != nil {
				out.set("revision", policy.Revision, "json", policy.JSON)
			} else {
				out.set("none", true)
			}
		},
		"admit": func(ctx context.Context, a arguments, _ fields) {
			options := admitOptions(a)
			admission := must(client(a).Admit(ctx, a.needed("service"), &options))
			if a.has("as") {
				bind(a, admission)
			} else {
				admission.Release()
			}
		},
		"admit_many": func(ctx context.Context, a arguments, out fields) {
			for key, count := range admitMany(ctx, a) {
				out.set(key, count)
			}
		},
		"release": func(_ context.Context, a arguments, _ fields) {
			named[*quorate.Admission](a, "admission").Release()
		},
	})
}

func pickOptions(a arguments) quorate.PickOptions {
	return quorate.PickOptions{
		Exclude: a.list("excluding"),
		Method:  a.text("method"),
		Path:    a.text("path"),
		Labels:  a.chosen("labels."),
		Baggage: a.text("baggage"),
		Headers: a.chosen("headers."),
	}
}

func admitOptions(a arguments) quorate.AdmitOptions {
	return quorate.AdmitOptions{
		Caller:   a.text("caller"),
		Verified: a.flag("verified"),
		Method:   a.text("method"),
		Path:     a.text("path"),
		Labels:   a.chosen("labels."),
		Headers:  a.chosen("headers."),
	}
}

func decisions(pick *quorate.Pick) map[string]string {
	return map[string]string{
		"why":      string(pick.Why()),
		"route":    pick.Route(),
		"subset":   pick.Subset(),
		"lane":     pick.Lane(),
		"fallback": string(pick.Fallback()),
	}
}

// numberedLabels returns the labels of one call of many.
func numberedLabels(labels, prefixes map[string]string, number int) map[string]string {
	all := map[string]string{}
	maps.Copy(all, labels)
	for key, prefix := range prefixes {
		all[key] = prefix + strconv.Itoa(number)
	}
	return all
}

func pickMany(a arguments) map[string]int {
	c, service, options := client(a), a.needed("service"), pickOptions(a)
	isSticky, sticky := a.has("sticky_prefix"), a.text("sticky_prefix")
	prefixes, outcomes, latencies := a.chosen("label_prefix."), a.chosen("outcome."), a.chosen("latency_ms.")
	counts := map[string]int{"failed": 0}
	for number := range a.int("count") {
		options := options
		options.Labels = numberedLabels(options.Labels, prefixes, number)
		if isSticky {
			options.Sticky = sticky + strconv.Itoa(number)
		}
		pick, err := c.Pick(service, &options)
		if errors.Is(err, quorate.ErrNoEndpoints) {
			counts["failed"]++
			continue
		}
		check(err)
		counts["count."+pick.Address()]++
		for key, name := range decisions(pick) {
			if name != "" {
				counts[key+"."+name]++
			}
		}
		if outcomes[pick.Address()] == "refused" {
			check(pick.ReportRefused())
			continue
		}
		latency := must(time.ParseDuration(cmp.Or(latencies[pick.Address()], "1") + "ms"))
		check(pick.ReportWith(quorate.Outcome(cmp.Or(outcomes[pick.Address()], "ok")), quorate.ReportOptions{Latency: latency}))
	}
	return counts
}

func admitMany(ctx context.Context, a arguments) map[string]int64 {
	c, service, options := client(a), a.needed("service"), admitOptions(a)
	prefixes, pause := a.chosen("label_prefix."), a.duration("pause_ms")
	counts := map[string]int64{"admitted": 0, "denied": 0, "limited": 0, "refused": 0}
	for number := range a.int("count") {
		options := options
		options.Labels = numberedLabels(options.Labels, prefixes, number)
		admission, err := c.Admit(ctx, service, &options)
		var refusal *quorate.Error
		if errors.As(err, &refusal) && refusal.Refused != "" {
			counts["refused"]++
		}
		switch {
		case errors.Is(err, quorate.ErrPermissionDenied):
			counts["denied"]++
		case errors.Is(err, quorate.ErrResourceExhausted):
			counts["limited"]++
			counts["retry_after_ms"] = refusal.RetryAfter.Milliseconds()
		default:
			must(admission, err).Release()
			counts["admitted"]++
		}
		time.Sleep(pause)
	}
	return counts
}
