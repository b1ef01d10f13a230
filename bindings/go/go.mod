module quorate.io/quorate

go 1.26.0
