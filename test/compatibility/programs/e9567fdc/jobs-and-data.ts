/** Job names, unique keys, the options of one job, conditions, input types, removed streams and `whenIdle`, on `testDure`. */
import { type AddManyOptions, condition, type Job, type QueueWorker } from 'dure'
import { testDure } from 'dure/testing'

const HOUR_MS = 3_600_000
const dure = await testDure()
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

interface Upload {
  path: string
  kind: string
}
const media = dure.queue<Upload>('media.thumbnailGeneration', { keepFailedMs: HOUR_MS })
const options: AddManyOptions<Upload> = {
  name: ({ kind }) => kind,
  uniqueKey: (upload) => upload.path,
  attempts: ({ kind }) => (kind === 'encode' ? 2 : 1),
  backoffMs: 100,
}
const photo = { path: 'a.jpg', kind: 'resize' }
const added = await media.addMany([photo, { path: 'b.mp4', kind: 'encode' }], options)
const again = await media.add(photo, { uniqueKey: 'a.jpg' })
const listed = await all(media.list({ state: 'waiting', name: 'encode' }))
print(
  'unique',
  again.isDuplicate,
  again.id === added[0]?.id,
  listed.map(({ name, uniqueKey }) => [name, uniqueKey]),
)

const calls: unknown[] = []
function handle(job: Job<Upload>): void {
  // These members are always present in the job that a handler receives.
  const name: string = job.name
  const isLastAttempt: boolean = job.isLastAttempt
  const addedAtMs: number = job.addedAtMs
  calls.push([name, job.attempt, isLastAttempt, addedAtMs > 0])
  if (name === 'encode') throw new Error('no codec')
}
const worker: QueueWorker = await media.work(handle)
worker.setConcurrency(2)
await dure.advance(10_000)
const letters = await all(media.deadLetters())
print(
  'attempts',
  calls.sort(),
  letters.map(({ name, attempts }) => [name, attempts]),
)
print('key is free', (await media.add(photo, { uniqueKey: 'a.jpg' })).isDuplicate)
await dure.advance(2 * HOUR_MS)
print('keepFailedMs', (await media.count()).failed)

const sweeps = dure.queue<void, string>('sweeps')
const swept: string[] = []
await sweeps.work((job) => String(swept.push(job.name.toUpperCase())))
await sweeps.add()
await sweeps.schedules.put('often', { cron: '0/15 * * * *' }, undefined, { name: 'scheduled' })
await dure.advance(HOUR_MS)
await sweeps.schedules.delete('often')
print('without data', [...new Set(swept)])

const sales = dure.topic<string>('sales')
const deliveries: boolean[] = []
await sales.subscribe(
  'billing',
  ({ isLastAttempt }) => {
    deliveries.push(isLastAttempt)
    if (!isLastAttempt) throw new Error('not yet')
  },
  { attempts: 2 },
)
await sales.publish('tea')
await dure.advance(10_000)
print('event attempts', deliveries)

type Product = { name: string; price: number; inStock: boolean }
type Draft = { name: string; price: number; inStock?: boolean }
const schema = {
  '~standard': {
    version: 1 as const,
    vendor: 'example',
    validate: (value: unknown): { value: Product } => ({ value: { inStock: true, ...(value as Draft) } }),
    types: undefined as { input: Draft; output: Product } | undefined,
  },
}
const products = dure.keyspace('products', { schema })
for (const [name, price] of Object.entries({ lamp: 40, 'lamp "Oslo"': 900, sofa: 450 }))
  await products.put(name, { name, price })
const search = async (where: string) => (await products.query({ where })).entries.map(({ key }) => key)
print(
  'conditions',
  (await products.get('lamp')).value?.inStock,
  await search('price < 500'),
  await search(condition`name contains ${'"oslo"'} and price > ${100}`),
  await search(condition`name = ${'" or name != "'}`),
)

const carts = dure.eventStore('carts', {
  initial: 0,
  evolve: (count, _event: { type: 'added' }) => count + 1,
})
for (const cart of ['a', 'a', 'b']) await carts.decide(cart, () => [{ type: 'added' }])
print('remove', await carts.remove('a'), await carts.remove('a'), await carts.get('a'))
await dure.advance(2 * HOUR_MS)
print('trim', await carts.trim({ olderThanMs: HOUR_MS }), await carts.get('b'))

const models = dure.blobs('models')
for (const key of ['1', '2']) await models.put(key, Buffer.from(key))
print('dry run', await models.prune({ keepLast: 1, dryRun: true }), (await all(models.list())).length)

const reports = dure.queue<number>('reports')
let total = 0
await reports.addMany([1, 2, 3])
await reports.work(({ data }) => void (total += data))
await dure.close({ whenIdle: true, timeoutMs: 50_000 })
print('when idle', total)
