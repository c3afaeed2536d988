module start

go 1.24

require github.com/testcontainers/testcontainers-go/modules/kafka v0.38.0
