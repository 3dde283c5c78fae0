// node-postgres with its pool; `run` describes the sessions.
const { Client, Pool } = require("pg");
const { setTimeout: sleep } = require("timers/promises");

const { CHANNEL, FUNCTION, LONG_SECONDS, NODE, UNPREPARED } = process.env;
const settings = JSON.parse(NODE);
const ignore = () => {};
const pool = new Pool(settings).on("error", ignore).on("connect", (client) => client.on("error", ignore));
const tell = (session, text) => console.log(`node/${session} ${text.replace(/\s+/g, " ")}`);

async function call(session, source) {
  const name = UNPREPARED ? undefined : "call";
  const { rows } = await source.query({ name, text: `select ${FUNCTION}($1) as server`, values: [1] });
  tell(session, `ok ${rows[0].server}`);
}

async function long(session) {
  const client = await pool.connect();
  try {
    for (;;) {
      await call(session, client);
      await client.query(`select pg_sleep(${LONG_SECONDS})`);
    }
  } finally {
    client.release(true);
  }
}

async function listen(session) {
  const client = new Client(settings).on("notification", ({ payload }) => tell(session, `ok ${payload}`));
  const lost = new Promise((resolve) => client.on("error", resolve));
  try {
    await client.connect();
    await client.query(`listen ${CHANNEL}`);
    throw await lost;
  } finally {
    client.end().catch(ignore);
  }
}

async function repeat(session, work) {
  for (;;) {
    await work(session, pool).catch((error) => tell(session, `error ${error.code} ${error.message}`));
    await sleep(100);
  }
}

repeat("short1", call);
repeat("short2", call);
repeat("long", long);
if (CHANNEL) repeat("listen", listen);
