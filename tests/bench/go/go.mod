module quorate.io/bench

go 1.26.0

require quorate.io/quorate v0.6.0

replace quorate.io/quorate => ../../../bindings/go
