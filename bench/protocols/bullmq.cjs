// Adds jobs to a queue one by one, while a worker completes them. The arguments are the port and the count of jobs.
const { Queue, Worker } = require("bullmq");

const [port, jobCount] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };

async function main() {
  const queue = new Queue("mail", { connection });
  const worker = new Worker("mail", async (job) => job.data.number + 1, { connection, concurrency: 10 });
  let completedCount = 0;
  const finished = new Promise((resolve, reject) => {
    worker.on("completed", () => ++completedCount === jobCount && resolve(undefined));
    worker.on("error", reject);
  });
  for (let number = 0; number < jobCount; number++) {
    await queue.add("send", { number });
  }
  await finished;
  await Promise.all([worker.close(), queue.close()]);
}

main();
