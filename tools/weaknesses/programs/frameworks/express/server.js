// Express with pg, mysql2 or ioredis, depending on the URLs that are set. ADVISED adds timeouts and a graceful shutdown.
const { setTimeout: sleep } = require("node:timers/promises");
const express = require("express");

const { ADVISED, DATABASE_URL, MYSQL_URL, REDIS_URL } = process.env;

function postgres() {
  const { Pool } = require("pg");
  const timeouts = ADVISED && { connectionTimeoutMillis: 2000, query_timeout: 3000 };
  const pool = new Pool({ connectionString: DATABASE_URL, ...timeouts });
  if (ADVISED) pool.on("error", console.error);
  const query = (statement) => async () => (await pool.query(statement)).rows;
  return { products: query("SELECT name FROM products"), slow: query("SELECT name FROM products, pg_sleep(2)") };
}

function mysql() {
  // The wait for a pooled connection has no timeout, so only the length of the queue can limit it.
  const limits = ADVISED && { connectTimeout: 2000, queueLimit: 50 };
  const pool = require("mysql2/promise").createPool({ uri: MYSQL_URL, ...limits });
  const sql = "SELECT name FROM products";

  async function queryWithTimeout() {
    const connection = await pool.getConnection();
    try {
      return await connection.query({ sql, timeout: 3000 });
    } catch (error) {
      connection.destroy(); // after a timeout, it is still waiting for the reply
      throw error;
    } finally {
      connection.release();
    }
  }

  const query = ADVISED ? queryWithTimeout : () => pool.query(sql);
  return { products: async () => (await query())[0] };
}

function redis() {
  const Redis = require("ioredis");
  const client = new Redis(REDIS_URL, ADVISED ? { commandTimeout: 2000, socketTimeout: 3000 } : {});
  const products = () => client.smembers("products");
  // A blocking command would delay every request, because they share one connection.
  return { products, slow: () => sleep(2000).then(products) };
}

// Nothing fills the cache, so every request uses both servers.
function withOptionalCache(database, cache) {
  async function products() {
    const cached = await cache.products().catch(() => []);
    return cached.length ? cached : database.products();
  }
  return { products };
}

function openStore() {
  if (MYSQL_URL) return mysql();
  if (DATABASE_URL && REDIS_URL) return withOptionalCache(postgres(), redis());
  return DATABASE_URL ? postgres() : redis();
}

const store = openStore();
const app = express();

if (ADVISED) {
  process.on("SIGTERM", () => server.close(() => process.exit(0)));
  app.use((_request, response, next) => {
    if (!server.listening) response.set("Connection", "close");
    next();
  });
}

app.get("/healthz", (_request, response) => response.send("ok"));
app.get("/products", async (_request, response) => response.json(await store.products()));
if (store.slow) app.get("/slow", async (_request, response) => response.json(await store.slow()));
const server = app.listen(3000);
