// A BullMQ worker with its defaults. With ADVISED, it follows the advice of `simian test`.
const { setTimeout } = require("node:timers/promises");
const { Worker } = require("bullmq");

const { ADVISED, JOB_SECONDS, REDIS_URL } = process.env;

async function buildReport(job) {
  console.log(`report ${job.id} started`);
  await setTimeout(1000 * JOB_SECONDS);
  console.log(`report ${job.id} finished`);
}

const connection = ADVISED ? { url: REDIS_URL, socketTimeout: 15000 } : { url: REDIS_URL };
const worker = new Worker("simian", buildReport, { connection });
worker.on("error", (error) => console.error(error.message));
if (ADVISED) {
  process.on("SIGTERM", () => worker.close().then(() => process.exit(0)));
}
