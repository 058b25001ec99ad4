package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"time"
)

type page func(ctx context.Context, session string) (string, error)

func token(session string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(session)))
}

// A visitor without a cookie gets a new session. A POST needs that session's token.
func (render page) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	cookie, err := request.Cookie("session")
	if err != nil {
		cookie = &http.Cookie{Name: "session", Value: rand.Text(), Path: "/"}
		http.SetCookie(response, cookie)
	}
	if request.Method == http.MethodPost && request.FormValue("csrf") != token(cookie.Value) {
		http.Error(response, "invalid token", http.StatusForbidden)
		return
	}
	ctx, cancel := context.WithTimeout(request.Context(), 5*time.Second)
	defer cancel()
	text, err := render(ctx, cookie.Value)
	if err != nil {
		http.Error(response, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(response, text)
}

func serveHTTP(stopped context.Context) {
	cart := dial("CART_ADDR")
	checkout := dial("CHECKOUT_ADDR")
	http.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
	http.Handle("GET /products", page(func(ctx context.Context, session string) (string, error) {
		_, cartError := cart(ctx, "Get", session)
		_, quoteError := checkout(ctx, "Quote", session)
		return "products", errors.Join(cartError, quoteError)
	}))
	http.Handle("GET /product/42", page(func(_ context.Context, session string) (string, error) {
		return fmt.Sprintf(`<input name="csrf" value="%s">`, token(session)), nil
	}))
	http.Handle("POST /cart", page(func(ctx context.Context, session string) (string, error) {
		return cart(ctx, "Add", session)
	}))
	http.Handle("POST /checkout", page(func(ctx context.Context, session string) (string, error) {
		_, err := checkout(ctx, "Order", session)
		return "Thank you", err
	}))

	server := http.Server{Addr: ":8080"}
	go server.ListenAndServe()
	<-stopped.Done()
	server.Shutdown(context.Background())
}
