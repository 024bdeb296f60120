/** Job history, retries by time, moved groups, headers, `decode`, `upTo('end')` and cache tags, on `testDure`. */
import type { CacheEntryOptions, EndedJobCounts, GroupMove, JobHandler } from 'dure'
import { openStores } from 'dure/engines/postgres'
import { testDure } from 'dure/testing'

const HOUR_MS = 3_600_000
await using dure = await testDure()
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

const reports = dure.queue<string, number>('reports', { keepMs: 24 * HOUR_MS, history: { count: 100 } })
const render: JobHandler<string, number> = ({ data, signal }) =>
  data === 'endless'
    ? new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
    : data.length
await reports.get((await reports.add('April')).id).cancel()
await reports.work(render)
for (const month of ['May', 'June', 'endless']) {
  await reports.add(month, { attempts: 2, handlerTimeoutMs: 1_000 })
  await dure.advance(60_000)
}
const { done, failed, cancelled }: EndedJobCounts = await reports.countEnded()
print('ended', done, failed, cancelled)
for (const job of await all(reports.list({ newestFirst: true })))
  print('record', job.state, job.data, job.result, job.runs, job.settings?.handlerTimeoutMs)
const old = { olderThanMs: HOUR_MS }
print('too young', await reports.discardDeadLetters(old), (await reports.purge(old)).jobs)
await dure.advance(2 * HOUR_MS)
print('old enough', await reports.discardDeadLetters(old), (await reports.purge(old)).jobs)

const mails = dure.queue<string>('mails')
const posts = dure.topic<string>('posts', { key: () => 'blog' })
const delivered: string[] = []
let isDown = true
function deliver({ data }: { readonly data: string }): void {
  if (isDown || data === 'hopeless') throw new Error('the server is down')
  delivered.push(data)
}
await mails.work(deliver, { retryForMs: HOUR_MS })
const search = await posts.subscribe('search', deliver, { retryForMs: HOUR_MS })
await mails.addMany(['welcome', 'hopeless'])
await posts.publish('first', { headers: { tenant: 'acme' } })
await dure.advance(HOUR_MS / 2)
print('during the outage', delivered, (await mails.count()).failed)
isDown = false
await dure.advance(HOUR_MS)
print('after the outage', delivered.splice(0).sort(), (await mails.count()).failed)

await search.close()
await dure.transact((tx) => tx.publish(posts, 'second', { headers: { tenant: 'globex' } }))
for (const options of [{ to: 'end', dryRun: true }, { to: 'retained' }, { to: 'start' }] as const) {
  const move: GroupMove = await posts.move('search', options)
  print('move', options.to, move.lagBefore, move.lagAfter)
}
await posts.subscribe('search', ({ data, headers }) => delivered.push(`${data} of ${headers?.tenant}`))
await dure.advance(10_000)
print('headers', delivered)
const sizes = dure.topic<number>('posts', { decode: (bytes) => bytes.length })
print(
  'decode',
  (await all(sizes.read({ follow: false }))).map(({ data }) => data),
)

const lengths = dure.projection<string, number>('lengths', {
  from: posts,
  version: 1,
  handle: ({ data }, view) => view.put(data, data.length),
})
const projected = lengths.upTo('end').then(() => lengths.get('second'))
await lengths.run()
await dure.advance(10_000)
print('upTo', (await projected).value)

const prices = dure.cache<number>('prices', { ttlMs: HOUR_MS })
const brief: CacheEntryOptions = { ttlMs: 5_000, tags: ['tea'] }
const readPrices = () => Promise.all(['tea/eur', 'tea/usd', 'cup/usd'].map((key) => prices.get(key)))
await prices.getOrCompute('tea/eur', () => 4, { tags: ['tea', 'eur'] })
await prices.set('tea/usd', 5, brief)
await prices.set('cup/usd', 9)
await prices.invalidate({ tag: 'eur' })
print('invalidate', await readPrices())
await dure.advance(10_000)
print('own ttlMs', await readPrices())

// Invalid options are refused before any connection.
print('openStores', await openStores({ servers: {}, count: 4, setup() {} }).catch(({ code }) => code))
