// Calls an optional HTTP service with fetch, and falls back to no prices. Each FLAW shows only if that returns 503.
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");

const { FLAW, PRICES_URL } = process.env;
const PAUSES = FLAW === "ignores-status" ? [50, 100, 200] : [];

async function fetchPrices() {
  const signal = AbortSignal.timeout(2000);
  for (let attempt = 0; ; attempt++) {
    const response = await fetch(PRICES_URL, { signal });
    const text = await response.text();
    if (response.ok) return text;
    if (attempt === PAUSES.length) return FLAW ? text : "[]";
    await sleep(PAUSES[attempt]);
  }
}

const server = http.createServer(async (_request, response) => {
  const text = await fetchPrices().catch(() => "[]");
  if (!server.listening) response.setHeader("Connection", "close");
  try {
    response.end(JSON.stringify({ prices: JSON.parse(text) }));
  } catch (error) {
    if (FLAW === "unhandled-error-page") throw error;
    response.writeHead(500).end();
  }
});

process.on("SIGTERM", () => server.close(() => process.exit(0)));
server.listen(8080);
