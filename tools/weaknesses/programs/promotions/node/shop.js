// Writes once per request with LIBRARY, in a transaction if TRANSACTIONS is set. With ADVISED, it follows our advice on demotions.
const { createServer } = require("node:http");

const { ADVISED, DATABASE_URL, LIBRARY, PORT, TRANSACTIONS } = process.env;
const INSERT = "INSERT INTO orders (item) VALUES ('tea')";
const ignore = () => {};

async function inTransaction(connection) {
  await connection.query("BEGIN");
  try {
    await connection.query(INSERT);
    await connection.query("COMMIT");
  } catch (error) {
    await connection.query("ROLLBACK").catch(ignore);
    throw error;
  }
}

function pg() {
  const pool = new (require("pg").Pool)({ connectionString: DATABASE_URL });
  // Without these listeners, the server's restart would crash the process.
  pool.on("error", ignore).on("connect", (client) => client.on("error", ignore));
  if (!TRANSACTIONS) return () => pool.query(INSERT);

  return async () => {
    const client = await pool.connect();
    try {
      await inTransaction(client);
      client.release();
    } catch (error) {
      client.release(ADVISED ? error : undefined);
      throw error;
    }
  };
}

function mysql2() {
  const pool = require("mysql2/promise").createPool(DATABASE_URL);
  if (!TRANSACTIONS) return () => pool.query(INSERT);

  return async () => {
    const connection = await pool.getConnection();
    try {
      await inTransaction(connection);
    } catch (error) {
      if (ADVISED && error.errno === 1290) connection.destroy();
      throw error;
    } finally {
      connection.release();
    }
  };
}

async function typeorm() {
  const { DataSource } = require("typeorm");
  const extra = ADVISED ? { maxLifetimeSeconds: 60 } : {};
  const source = await new DataSource({ type: "postgres", url: DATABASE_URL, extra }).initialize();
  return () => source.query(INSERT);
}

function ioredis() {
  const Redis = require("ioredis");
  const options = ADVISED ? { reconnectOnError: (error) => error.message.startsWith("READONLY") } : {};
  const client = new Redis(DATABASE_URL, options).on("error", ignore);
  return () => client.incr("orders");
}

async function redis() {
  const client = await require("redis").createClient({ url: DATABASE_URL }).on("error", ignore).connect();
  return async () => {
    try {
      await client.incr("orders");
    } catch (error) {
      if (ADVISED && error.message.startsWith("READONLY") && client.isReady) {
        client.destroy();
        client.connect().catch(ignore);
      }
      throw error;
    }
  };
}

async function main() {
  const write = await { pg, mysql2, typeorm, ioredis, redis }[LIBRARY]();
  createServer(async (request, response) => {
    request.resume();
    try {
      if (request.method === "POST") await write();
    } catch (error) {
      console.error(`write failed: ${error.message}`);
      response.statusCode = 500;
    }
    response.end();
  }).listen(PORT, "127.0.0.1");
}

main();
