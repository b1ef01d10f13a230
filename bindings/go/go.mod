module quorate.io/quorate

go 1.24
