// Writes once per request with LIBRARY. With ADVISED, it follows our advice on demotions.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/lib/pq"
)

const insert = "INSERT INTO orders (item) VALUES ('tea')"

var advised = os.Getenv("ADVISED") != ""

type writer func(context.Context) error

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func withPgx(address string) writer {
	if advised {
		address += "?target_session_attrs=read-write"
	}
	pool := must(pgxpool.New(context.Background(), address))
	return func(ctx context.Context) error {
		_, err := pool.Exec(ctx, insert)
		return err
	}
}

func withPq(address string) writer {
	address += "?sslmode=disable"
	if advised {
		address += "&target_session_attrs=read-write"
	}
	db := must(sql.Open("postgres", address))
	if os.Getenv("LIFETIME") != "" {
		db.SetConnMaxLifetime(time.Minute)
	}
	return withDatabase(db)
}

func withMySQL(address string) writer {
	parts := must(url.Parse(address))
	source := fmt.Sprintf("%s@tcp(%s)%s", parts.User, parts.Host, parts.Path)
	if advised {
		source += "?rejectReadOnly=true"
	}
	return withDatabase(must(sql.Open("mysql", source)))
}

func withDatabase(db *sql.DB) writer {
	return func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, insert)
		return err
	}
}

func main() {
	libraries := map[string]func(string) writer{"pgx": withPgx, "pq": withPq, "mysql": withMySQL}
	write := libraries[os.Getenv("LIBRARY")](os.Getenv("DATABASE_URL"))
	http.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		if err := write(r.Context()); err != nil {
			fmt.Fprintln(os.Stderr, "write failed:", err)
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
