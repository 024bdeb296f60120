/** `npm run example:saas`: starts PostgreSQL, the API and two workers, runs the tour, and stops them. */
import { randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { testPostgres } from 'dure/testing'
import pg from 'pg'
import { AppProcess } from './app-process.ts'
import { OutsideWorld } from './outside-world.ts'
import { runTour } from './scenes.ts'

// Exiting, unlike being killed by the signal, also stops the child processes.
process.once('SIGTERM', () => process.exit(143)).once('SIGINT', () => process.exit(130))

console.log('Starting PostgreSQL, the API and two workers.')
await using cleanup = new AsyncDisposableStack()
const databaseUrl = cleanup.use(await testPostgres()).urls[0]!
const sql = cleanup.adopt(new pg.Client(databaseUrl), (client) => client.end())
sql.on('error', console.error)
await sql.connect()
await sql.query(await readFile(new URL('../schema.sql', import.meta.url), 'utf8'))

const world = cleanup.use(new OutsideWorld())
const worldUrl = await world.listen()

const adminPassword = randomUUID()
const env = {
  DATABASE_URL: databaseUrl,
  PROVIDERS_URL: worldUrl,
  ADMIN_PASSWORD: adminPassword,
  PORT: '0',
  SHUTDOWN_TIMEOUT_MS: '1000',
}
const api = cleanup.use(new AppProcess('api', 'server.ts', env))
const workers = ['worker-1', 'worker-2'].map((name) => cleanup.use(new AppProcess(name, 'worker.ts', env)))
const { port } = await api.ready()
for (const worker of workers) await worker.ready()

await runTour({ apiUrl: `http://127.0.0.1:${port}`, worldUrl, adminPassword, world, workers, sql })

const codes = await Promise.all([api, ...workers].map((running) => running.stop()))
console.log(`\nThe API and the workers have shut down, with exit codes ${codes.join(', ')}.`)
console.log('The code is in examples/saas. Start with features/signup.ts.')
