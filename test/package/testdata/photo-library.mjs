// The job layer of a photo library, with the needs that applications commonly have of a queue. It prints what it observes.
import { setTimeout as sleep } from 'node:timers/promises'
import { open } from 'dure'
import { postgres } from 'dure/engines/postgres'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.argv[2] })
const logger = { warn() {}, error() {} }
const connect = () => open({ engine: postgres({ pool, schema: 'photos' }), logger })
const queueOf = (dure) => dure.queue('media.thumbnailGeneration', { keepFailedMs: 5_000 })
const rowsOf = async (sql) => (await pool.query(sql)).rows
const report = (fields) => console.log(JSON.stringify(fields))

const folder = `/library/${'2026/summer holidays/'.repeat(40)}`
const photos = Array.from({ length: 1_200 }, (_, n) => ({ kind: 'resize', path: `${folder}${n}.jpg` }))
const damaged = { kind: 'extract:EXIF', path: `${folder}damaged.jpg` }
const jobOptions = {
  name: ({ kind }) => kind,
  uniqueKey: ({ path }) => path,
  attempts: ({ kind }) => (kind === 'resize' ? undefined : 2),
  backoffMs: 0,
}

// The web process scans the library twice, and takes an upload in an SQL transaction.
const web = await connect()
const thumbnails = queueOf(web)
await thumbnails.addMany(photos.slice(0, 1_100), jobOptions)
const rescan = await thumbnails.addMany(photos, jobOptions)
const client = await pool.connect()
await client.query('begin')
await thumbnails.addMany([photos[0], damaged, damaged], { ...jobOptions, priority: 1, tx: client })
await client.query('commit')
client.release()
await web.queue('Nightly_Cleanup').add()
report({
  duplicates: rescan.filter(({ isDuplicate }) => isDuplicate).length,
  waiting: (await thumbnails.count()).waiting,
  gauge: (await web.metrics()).match(/queue="media.thumbnailGeneration",state="waiting"\} (\d+)/)[1],
  inSql: await rowsOf(`select name, state from photos.jobs where data->>'path' like '%damaged.jpg'`),
})

// A cron call runs what is due, and ends.
const cron = await connect()
const seen = { resized: 0, markedAsFailed: [], cleanups: 0, running: 0, runningMax: 0 }
// The first handlers wait until 50 of them run, and then long enough for a 51st to start if the worker allowed one.
const full = Promise.withResolvers()
const released = Promise.race([full.promise.then(() => sleep(200)), sleep(20_000, undefined, { ref: false })])
const handlers = {
  async resize() {
    seen.runningMax = Math.max(seen.runningMax, ++seen.running)
    if (seen.running === 50) full.resolve()
    await released
    await sleep(5)
    seen.running--
    seen.resized++
  },
  'extract:EXIF'(job) {
    if (job.isLastAttempt) seen.markedAsFailed.push(job.attempt)
    throw new Error('the file is damaged')
  },
}
const worker = await queueOf(cron).work((job) => handlers[job.name](job))
worker.setConcurrency(50)
await cron.queue('Nightly_Cleanup').work(() => void seen.cleanups++)
await cron.close({ whenIdle: true })
report(seen)

// The keys are free again, and the dead letter expires.
while ((await thumbnails.count()).failed > 0) await sleep(200)
report({
  isDuplicate: (await thumbnails.addMany([photos[0], damaged], jobOptions)).map((job) => job.isDuplicate),
  inSql: await rowsOf(`select name, state, count(*)::int from photos.jobs where name is not null group by 1, 2 order by 1, 2`),
})
await web.close()
await pool.end()
