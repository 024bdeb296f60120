/** Blobs, caches, held sagas, purges, confirmed results, quotas, grace periods, `around` and metrics, on `testDure`. */
import { type Around, type BlobInfo, type Blobs, type Cache, DureError } from 'dure'
import { testDure } from 'dure/testing'

const HOUR_MS = 3_600_000
const wrapped = new Set<string>()
const around: Around = ({ kind, name }, next) => {
  wrapped.add(`${kind} ${name}`)
  return next()
}
const dure = await testDure({ around })
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error) => (error instanceof DureError ? error.code : 'another error'),
  )
async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

const models: Blobs = dure.blobs('models', { graceMs: 1_000 })
const info: BlobInfo = await models.put('run/2', Buffer.from('weights'), { metadata: { loss: 0.31 } })
const blob = await models.get('run/2')
print(
  'blob',
  info.sizeBytes,
  info.sha256,
  blob?.metadata,
  await new Response(blob?.stream({ start: 1, end: 6 })).text(),
)
await models.put('run/1', [Buffer.from('better '), Buffer.from('weights')], { ttlMs: HOUR_MS })
print(
  'blobs',
  await codeOf(models.put('run/3', Buffer.from('damaged'), { sha256: info.sha256 })),
  (await all(models.list({ prefix: 'run/' }))).map(({ key }) => key),
  await models.prune({ prefix: 'run/', keepLast: 1 }),
  (await (await models.get('run/1'))?.bytes())?.length,
)
await dure.advance(2 * HOUR_MS)
await models.collect()
print('expired blob', (await models.get('run/1')) === undefined, await models.delete('run/2'))

const answers: Cache<number> = dure.cache<number>('answers', { ttlMs: 60_000, staleMs: HOUR_MS })
let computations = 0
const lookUp = () => answers.getOrCompute('a', () => ++computations)
const fresh = await Promise.all([lookUp(), lookUp()])
await dure.advance(120_000)
const stale = await lookUp()
await dure.advance(1_000)
await answers.set('b', 7)
print(
  'cache',
  fresh,
  stale,
  await answers.get('a'),
  answers.stats().staleHits,
  await answers.delete('a'),
  await answers.clear(),
)

const notes = dure.keyspace<string>('notes')
await notes.put('a', 'one')
print(
  'getMany',
  (await notes.getMany(['a', 'b'])).map(({ exists }) => exists),
)

const receipts = dure.queue<number, string>('receipts')
await receipts.work(async (job) => {
  await dure.transact((tx) => tx.confirm(job, { result: `receipt ${job.data}` }))
  return 'returned after the commit'
})
const receipt = await receipts.add(40, { key: 'acme' })
await dure.advance(10_000)
print('confirmed result', await receipt.result(), await receipts.purge({ key: 'acme' }))

const chunks = dure.queue<number>('chunks')
const embedded: number[] = []
const limiter = dure.limiter('tokens', { count: 10, perMs: HOUR_MS })
await chunks.addMany([10, 5])
await chunks.work(({ data }) => void embedded.push(data), { limiter, cost: (tokens) => tokens })
await dure.advance(60_000)
const withinQuota = [...embedded]
await dure.advance(HOUR_MS)
print('quota', withinQuota, embedded)

const exports = dure.queue<string>('exports')
const started: string[] = []
const [ignoring] = await exports.addMany(['ignores its signal', 'next'])
await exports.work(({ data }) => (started.push(data) === 1 ? new Promise<void>(() => {}) : undefined), {
  graceMs: 4_000,
})
await dure.advance(1_000)
await exports.get(ignoring!.id).cancel()
await dure.advance(2_000)
const duringGrace = started.length
await dure.advance(10_000)
print('grace', duringGrace, started.length)

let isFixed = false
const keys: string[] = []
const trip = dure.saga(
  'trip',
  async (steps) => {
    await steps.step('book', ({ key }) => keys.push(key), {
      undo: ({ key, undoKey }) => keys.push(`undo ${key} ${undoKey !== key}`),
    })
    await steps.step('pay', () => isFixed || Promise.reject(new Error('bug')), { attempts: 1 })
    return steps.receive<string>('note')
  },
  { onError: () => 'stuck' },
)
await trip.work()
for (const id of ['a', 'b', 'c']) {
  await trip.start(undefined, { id, key: 'acme' })
  await dure.advance(1_000)
}
const held = await all(trip.list({ key: 'acme', state: 'stuck', newestFirst: true }))
print(
  'held',
  held.map(({ id, awaitsRepair }) => [id, awaitsRepair]),
)
isFixed = true
keys.length = 0
print('retry', await trip.get('a').retry(), await trip.get('b').retry({ from: 'book' }))
await dure.advance(10_000)
print('retry many', await trip.retryMany({ state: 'stuck' }), keys)
await dure.transact(async (tx) => {
  for (const id of ['a', 'b']) await trip.get(id).send('note', `to ${id}`, { tx })
  await trip.get('c').cancel('rain', { tx })
})
await dure.advance(10_000)
print('in a transaction', await trip.get('a').result(), await codeOf(trip.get('c').result()))
print('restart', await trip.get('a').restart(), await trip.get('c').restart())
await dure.advance(10_000)
const { runs, kept } = await trip.purge({ key: 'acme' })
print(
  'purge',
  runs,
  kept.map(({ id, state }) => [id, state]),
)

print('around', [...wrapped].sort())
print('metrics', (await dure.metrics()).includes('dure_store_up 1'))
await dure.close({ timeoutMs: 0 })
