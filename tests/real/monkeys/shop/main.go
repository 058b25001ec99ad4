// A shop with an HTTP front end, gRPC services and Redis. ROLE selects the service, and NAME_ADDR gives the address of
// each dependency. Every gRPC client keeps its connection, and every server finishes its requests at SIGTERM.
//
//	web → cart → redis
//	web → checkout → cart, payment, shipping, email, analytics
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	stopped, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	switch role := os.Getenv("ROLE"); role {
	case "web":
		serveHTTP(stopped)
	case "cart":
		serveGRPC(stopped, cart())
	case "checkout":
		serveGRPC(stopped, checkout())
	case "payment", "shipping", "email", "analytics":
		serveGRPC(stopped, func(context.Context, string, string) (string, error) { return role, nil })
	default:
		log.Fatalf("unknown role %q", role)
	}
}
