/** Job keys, debounce, batches, job handles, stored schedules, fan-outs, limiters and indexes, on `testDure`; and `crashTest`. */
import assert from 'node:assert/strict'
import { type Dure, DureError, type JobHandle, type Limiter } from 'dure'
import { crashTest, testDure } from 'dure/testing'

const HOUR_MS = 3_600_000
const dure = await testDure()
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error) => (error instanceof DureError ? error.code : 'another error'),
  )

const hooks = dure.queue<number>('hooks', { key: () => 'acme', perKey: { concurrency: 1, perSecond: 5 } })
const delivered: string[] = []
await hooks.addMany([1, 2, 3])
await hooks.work(
  ({ key, data, attempt }) => {
    delivered.push(`${key} ${data}`)
    if (data === 2 && attempt === 1) throw new Error('busy')
  },
  { concurrency: 3, onError: () => ({ retryInMs: 500 }) },
)
await dure.advance(10_000)
print('keys', delivered)

const search = dure.queue<string, string>('search')
const debounce = { key: 'page', delayMs: 2_000 }
const [draft, final] = [await search.add('draft', { debounce }), await search.add('final', { debounce })]
const [first] = await search.addMany(['a', 'b'])
await search.workMany((jobs) => Promise.allSettled(jobs.map(({ data }) => `${data} of ${jobs.length}`)), {
  size: 2,
})
await dure.advance(10_000)
print('debounce and batch', draft.id === final.id, await draft.result(), await first!.result())

const exports = dure.queue<string, unknown>('exports')
const handle: JobHandle<string, unknown> = exports.get((await exports.add('a', { delayMs: HOUR_MS })).id)
print(
  'handle',
  (await handle.state())?.state,
  await handle.retry(),
  await handle.cancel('unwanted'),
  await codeOf(handle.result()),
)
const [stale, snoozed] = [await exports.add('b', { expiresInMs: 1_000 }), await exports.add('c')]
await dure.advance(2_000)
await exports.work(async (job) => {
  if (job.progress !== undefined) return [job.progress, job.attempt]
  await job.report('half')
  return job.snooze(1_000)
})
await dure.advance(10_000)
print('expiry and snooze', await codeOf(stale.result()), await snoozed.result())

const thumbnails = dure.queue<string, string>('thumbnails')
const thumbnail = await thumbnails.add('a.png')
const [ticket] = await thumbnails.remote.claim({ max: 1 })
await thumbnails.remote.complete([{ id: ticket!.id, token: ticket!.token, result: 'a.webp' }])
print('remote', await thumbnail.result())

const digests = dure.queue<string>('digests')
const fired: string[] = []
await digests.schedules.put('ann', { cron: '0 * * * *' }, 'ann', { catchUp: 'all' })
await dure.advance(2 * HOUR_MS)
await digests.work(({ id }) => void fired.push(id))
await dure.advance(10_000)
print(
  'stored schedule',
  fired,
  (await digests.schedules.get('ann'))?.nextAt,
  await digests.schedules.delete('ann'),
)

const squares = dure.queue<number, number>('squares')
const keys: string[] = []
const room = dure.saga('room', (steps) =>
  steps.step('book', ({ key }) => keys.push(key), { undo: ({ key }) => keys.push(`undo ${key}`) }),
)
const table = dure.saga('table', async (steps, round: number) => {
  if (round === 1) return steps.continueAsNew(2)
  return steps.jobs('square', squares, [round, 3])
})
const trip = dure.saga('trip', (steps) => steps.call('hotel', room, undefined))
await Promise.all([squares.work(({ data }) => data * data), room.work(), table.work(), trip.work()])
const tabled = await table.start(1, { id: 't-1', key: 'acme' })
const booked = await trip.start(undefined, { id: 't-2' })
await dure.advance(60_000)
await booked.cancel('rain')
await dure.advance(60_000)
print('sagas', await tabled.result(), await codeOf(booked.result()), keys)

const api: Limiter = dure.limiter('api', { count: 3, perMs: HOUR_MS })
print(
  'limiter',
  (await api.take('ann', { cost: 2 })).remaining,
  (await api.take('ann', { cost: 2 })).isAllowed,
)

const users = dure.keyspace<{ email: string }>('users', {
  indexes: { email: { by: (user) => user.email, unique: true } },
})
await users.put('ann', { email: 'ann@example.com' })
print(
  'index',
  (await users.index('email').get('ann@example.com')).key,
  await codeOf(users.put('eve', { email: 'ann@example.com' })),
)
await dure.close()

for (const isIdempotent of [true, false]) {
  const payments = (client: Dure) => client.queue<number>('payments')
  const test = crashTest({
    setup: () => new Set<unknown>(),
    app: (client, charges) =>
      payments(client).work(({ id }) => void charges.add(isIdempotent ? id : Symbol())),
    run: async (client) => (await payments(client).add(40)).result(),
    check: (_client, charges) => assert.equal(charges.size, 1),
  })
  print('crash test', isIdempotent, (await codeOf(test)) === 'no error')
}
