package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func cart() service {
	store := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_ADDR")})
	return func(ctx context.Context, method, session string) (string, error) {
		if method == "Add" {
			return "", store.Set(ctx, session, "42", 10*time.Minute).Err()
		}
		product, err := store.Get(ctx, session).Result()
		if errors.Is(err, redis.Nil) {
			return "", nil
		}
		return product, err
	}
}

// An order needs the cart, the payment and the shipping quote. It works without an email, but waits a second for one.
// It never waits for analytics.
func checkout() service {
	cart := dial("CART_ADDR")
	payment := dial("PAYMENT_ADDR")
	shipping := dial("SHIPPING_ADDR")
	email := dial("EMAIL_ADDR")
	analytics := dial("ANALYTICS_ADDR")
	try := func(optional service, session string) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		optional(ctx, "Notify", session)
	}

	return func(ctx context.Context, method, session string) (string, error) {
		quote, err := shipping(ctx, "Quote", session)
		if err != nil || method == "Quote" {
			return quote, err
		}
		product, err := cart(ctx, "Get", session)
		if err != nil {
			return "", err
		}
		if product == "" {
			return "", errors.New("the cart is empty")
		}
		if _, err := payment(ctx, "Charge", session); err != nil {
			return "", err
		}
		go try(analytics, session)
		try(email, session)
		return product, nil
	}
}
