import { expect, test } from 'vitest'
import { migrateStore } from '../../../src/app/migrate-store.ts'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import {
  crashesOf,
  decodeJob,
  encodeJob,
  encodePosition,
  rowKey,
  runsOf,
  withAttempts,
} from '../../../src/blocks/queue/job-rows.ts'
import { jobsMigration } from '../../../src/blocks/queue/migration.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { type MigrationTarget, UNNUMBERED_FORMAT } from '../../../src/ports/key-value/store-format.ts'
import { absent } from '../../../src/ports/key-value/version.ts'

const by = { session: '+session\0gone', worker: 'w' }
const LONG_ID = '주문'.repeat(60)

interface OldJob {
  readonly id: string
  readonly dueAt: number
  readonly queue?: string
  readonly label?: string
  readonly note?: object
  readonly data?: string
}

/** Stores a job as 0.2.0 did. With `label`, a worker of a later release has claimed it. */
async function putOldJob(store: KeyValueStore, job: OldJob): Promise<void> {
  const { id, dueAt, queue = 'mails', label, note, data = id } = job
  const key = rowKey(queue, label ? 'run' : 'job', encodePosition({ id, priority: 0, dueAt }))
  const metadata = JSON.stringify({ id, addedAt: 5, begun: 0, ...note })
  await store.put(key, utf8(`${label ?? ''}${metadata}\n${JSON.stringify(data)}`))
  if (note && 'isOnce' in note) await store.put(rowKey(queue, 'used', id), utf8('{}'))
}

const mails: readonly OldJob[] = [
  { id: 'waiting1', dueAt: 10 },
  { id: 'claimed1', dueAt: 11, note: { begun: 2, by } },
  { id: 'order-7', dueAt: 12, note: { isOnce: true } },
  { id: LONG_ID, dueAt: 13, note: { begun: 1, isOnce: true, by } },
  { id: 'running1', dueAt: 14, label: `w ${by.session}\n` },
  ...Array.from({ length: 40 }, (_, at) => ({ id: `backlog${at}`, dueAt: 20 + at })),
]

async function putOldStore(store: KeyValueStore): Promise<void> {
  for (const job of mails) await putOldJob(store, job)
  await putOldJob(store, { queue: '+order:1', id: 'run-1', dueAt: 10, note: { begun: 1, by } })
  await putOldJob(store, { queue: '+order:1', id: 'run-2', dueAt: 11 })
  await putOldJob(store, { queue: 'reports', id: 'report01', dueAt: 10 })
  await store.put(rowKey('broken', 'job', 'no position'), utf8('{}'))
  await store.put(rowKey('broken', 'job', encodePosition({ id: 'x', priority: 0, dueAt: 1 })), utf8('"by":{'))
}

const rowsOf = async (store: KeyValueStore, prefix = '+queue\0') =>
  (await Array.fromAsync(store.range(prefixRange(utf8(prefix))))).map(({ key, value, version }) => ({
    row: `${text(key)} ${text(value)}`,
    version,
  }))

const contentsOf = async (store: KeyValueStore, prefix?: string): Promise<string[]> =>
  (await rowsOf(store, prefix)).map(({ row }) => row)

/** Migrates the store, and crashes just after its write with this number. Each write takes so long that a checkpoint is due. */
async function migrate({ runtime, sleep }: Processes, store: KeyValueStore, crashAt = 0): Promise<void> {
  let writes = 0
  const client = new Proxy(store, {
    get(_, name) {
      const member = Reflect.get(store, name)
      if (name !== 'commit' && name !== 'put' && name !== 'delete') return member?.bind?.(store) ?? member
      return async (...given: unknown[]) => {
        const result = await member.apply(store, given)
        await sleep(1_000)
        if (++writes === crashAt) throw new Error('crash')
        return result
      }
    },
  })
  const target: MigrationTarget = {
    readFormat: async () => ({ format: UNNUMBERED_FORMAT, isMigrating: false }),
    countSessions: async () => 0,
    beginMigration: async () => client,
    finishMigration: async () => {},
    [Symbol.asyncDispose]: async () => {},
  }
  await migrateStore(target, { runtime, list: [jobsMigration] })
}

test('the jobs of 0.2.0 are found by id, run in order with their attempts, and leave no locator behind', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    await putOldStore(store)
    await migrate(processes, store)
    const queue = dure.queue<string>('mails')
    for (const { id } of mails)
      expect(await queue.get(id).state()).toMatchObject({ state: 'waiting', data: id })
    expect(await dure.queue('reports').get('report01').cancel()).toBe(true)
    expect(await contentsOf(store, '+queue\0+order')).toEqual([
      expect.stringContaining('{"id":"run-1","addedAt":5,"begun":1,"losses":1}'),
      expect.stringContaining('{"id":"run-2","addedAt":5,"begun":0}'),
    ])

    const attempts: [string, number][] = []
    await using _worker = await queue.work((job) => void attempts.push([job.data, job.attempt]), {
      concurrency: 1,
    })
    await processes.eventually(async () => attempts.length, mails.length)
    await queue.get(mails.at(-1)!.id).result()
    const expected = { claimed1: 3, [LONG_ID]: 2, running1: 2 } as Record<string, number>
    expect(attempts).toEqual(mails.map(({ id }) => [id, expected[id] ?? 1]))
    expect(await contentsOf(store, '+queue\0mails\0used')).toEqual([
      expect.stringContaining('order-7 {"hasEnded":true}'),
      expect.stringContaining(`${LONG_ID} {"hasEnded":true}`),
    ])
  }))

test('after a crash at any write, the migration ends with the same rows, and repeating it writes none', () =>
  inVirtualTime(async (processes) => {
    const whole = processes.separateStore()
    await putOldStore(whole)
    await migrate(processes, whole)
    let crashAt = 0
    for (let hasCrashed = true; hasCrashed;) {
      const store = processes.separateStore()
      await putOldStore(store)
      hasCrashed = await migrate(processes, store, ++crashAt).then(
        () => false,
        (error) => error.message === 'crash' || Promise.reject(error),
      )
      const before = await rowsOf(store)
      await migrate(processes, store)
      expect(await contentsOf(store)).toEqual(await contentsOf(whole))
      if (!hasCrashed) expect(await rowsOf(store)).toEqual(before)
    }
    expect(crashAt).toBeGreaterThan(10)
  }))

test('a job that a worker of 0.2.0 has moved gets a new locator, and large jobs fit into the commits', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    const queue = dure.queue<string>('mails')
    await queue.add('moved', { idempotencyKey: 'order-7' })
    for await (const { key } of store.range(prefixRange(rowKey('mails', 'job')))) await store.delete(key)
    const key = rowKey('mails', 'job', encodePosition({ id: 'order-7', priority: 0, dueAt: 9 }))
    await store.put(key, utf8('{"id":"order-7","addedAt":5,"begun":1,"isOnce":true}\n"moved"'))
    const large = ['large001', 'large002', 'large003']
    for (const id of large) await putOldJob(store, { id, dueAt: 10, data: 'x'.repeat(999_000) })
    await migrate(processes, store)
    for (const id of ['order-7', ...large]) expect((await queue.get(id).state())?.state).toBe('waiting')
  }))

test('current jobs are not written, and each position continues with the rows that are left', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const { dure, store } = start()
    const queue = dure.queue<number>('mails')
    await queue.addMany(Array.from({ length: 1_200 }, (_, at) => at))
    await queue.add(0, { idempotencyKey: 'order-7' })
    await queue.add(0, { idempotencyKey: LONG_ID, priority: 3 })
    await queue.get((await queue.add(0, { delayMs: 60_000 })).id).retry()
    await dure.queue('reports').add(0)
    const before = await rowsOf(store)
    const run = (position?: string) => Array.fromAsync(jobsMigration.run({ store, runtime }, position))
    const steps = await run()
    expect(steps.map(({ rowCount }) => rowCount)).toEqual([1_000, 203, 0, 1, 0])
    for (const [at, { position }] of steps.entries()) expect(await run(position)).toEqual(steps.slice(at + 1))
    expect(await rowsOf(store)).toEqual(before)
  }))

test('a rate limit that a worker of 0.3.0 has closed stays closed', () =>
  inVirtualTime(async (processes) => {
    const { store } = processes.start()
    const opensAtMs = processes.runtime.clock.wallMs() + 600_000
    await store.put(rowKey('mails', 'gate'), utf8(String(opensAtMs)))
    await migrate(processes, store)
    expect((await store.get(rowKey('mails', 'gate'))).exists).toBe(false)
    const queue = processes.start().dure.queue<number, number>('mails')
    await using _worker = await queue.work(() => processes.runtime.clock.wallMs(), { perSecond: 0.001 })
    const lateMs = (await (await queue.add(1)).result({ waitMs: 700_000 })) - opensAtMs
    expect(lateMs).toBeGreaterThanOrEqual(0)
    expect(lateMs).toBeLessThan(5_000)
  }))

test('the counts that an earlier release did not store are derived from the others', () => {
  const key = rowKey('mails', 'job', encodePosition({ id: 'a', priority: 0, dueAt: 5 }))
  const decode = (value: Uint8Array) => decodeJob({ key, value, version: absent })
  const job = decode(utf8('{"id":"a","addedAt":5,"begun":2,"spared":3,"losses":1}\n1'))
  expect([runsOf(job), crashesOf(job)]).toEqual([5, 1])
  const rewritten = decode(encodeJob({ ...withAttempts(job, 5), losses: 0 }, job.data))
  expect([runsOf(rewritten), crashesOf(rewritten)]).toEqual([5, 1])
  // Two of these three runs have crashed, and the first crash was refunded.
  const counts = '"begun":2,"uncounted":1,"isLost":true,"losses":2,"crashes":2,"freeCrashes":1'
  const refunded = decode(utf8(`{"id":"a","addedAt":5,${counts}}\n1`))
  expect([refunded.begun, runsOf(refunded)]).toEqual([3, 3])
})
