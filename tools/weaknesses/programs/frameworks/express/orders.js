// Express with pg, which stores each order. ADVISED adds timeouts and a graceful shutdown.
const express = require("express");
const { Pool } = require("pg");

const { ADVISED, DATABASE_URL } = process.env;
const timeouts = ADVISED && { connectionTimeoutMillis: 2000, query_timeout: 3000 };
const pool = new Pool({ connectionString: DATABASE_URL, ...timeouts });
const app = express();

if (ADVISED) {
  pool.on("error", console.error);
  process.on("SIGTERM", () => server.close(() => process.exit(0)));
  app.use((_request, response, next) => {
    if (!server.listening) response.set("Connection", "close");
    next();
  });
}

app.post("/orders", express.json(), async (request, response) => {
  await pool.query("INSERT INTO orders VALUES ($1)", [request.body.id]);
  response.sendStatus(201);
});
const server = app.listen(3000);
