// Submit one BullMQ job and wait for it. The worker must consume the queue "simian".
const { Queue, QueueEvents } = require("bullmq");

const connection = { url: process.env.REDIS_URL };
const events = new QueueEvents("simian", { connection });
events
  .waitUntilReady()
  .then(() => new Queue("simian", { connection }).add("build-report", {}))
  .then((job) => job.waitUntilFinished(events))
  .then(() => process.exit(0));
