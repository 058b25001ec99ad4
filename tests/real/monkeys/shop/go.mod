module shop

go 1.27

require (
	github.com/redis/go-redis/v9 v9.24.0
	google.golang.org/grpc v1.85.0
	google.golang.org/protobuf v1.36.12
)
