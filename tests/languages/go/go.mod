module quorate.io/consumer

go 1.24

require quorate.io/quorate v0.1.0

replace quorate.io/quorate => ../../../bindings/go
