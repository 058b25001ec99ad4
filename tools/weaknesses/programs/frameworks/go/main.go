// net/http with pgx's pool. ADVISED adds a deadline and a graceful shutdown.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

func query(pool *pgxpool.Pool, statement string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var name string
		if err := pool.QueryRow(r.Context(), statement).Scan(&name); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, name)
	}
}

func main() {
	pool, err := pgxpool.New(context.Background(), os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	http.Handle("/products", query(pool, "SELECT name FROM products"))
	http.Handle("/slow", query(pool, "SELECT name FROM products, pg_sleep(2)"))

	server := &http.Server{Addr: ":8080"}
	if os.Getenv("ADVISED") == "" {
		log.Fatal(server.ListenAndServe())
	}

	// The deadline is in the request's context, so it also ends the wait for the pool and the query.
	server.Handler = http.TimeoutHandler(http.DefaultServeMux, 4*time.Second, "")
	stopping, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-stopping.Done()
	server.Shutdown(context.Background())
}
