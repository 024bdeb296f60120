import { expect, test } from 'vitest'
import { migrateStore } from '../../../src/app/migrate-store.ts'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { jobKey } from '../../../src/blocks/queue/job-rows.ts'
import { countFailures } from '../../../src/blocks/saga/inspect.ts'
import { sagasMigration } from '../../../src/blocks/saga/migration.ts'
import { entryKey, positionOf } from '../../../src/blocks/saga/storage/run-index.ts'
import { endedQueueOf } from '../../../src/blocks/saga/storage/saga-queues.ts'
import { NEVER, rowKey } from '../../../src/blocks/saga/storage/saga-rows.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { type MigrationTarget, UNNUMBERED_FORMAT } from '../../../src/ports/key-value/store-format.ts'
import { idsOf } from '../../support/block-suites/saga-runs-suite.ts'
import { range } from '../../support/virtual-dure.ts'

const putRun = (store: KeyValueStore, saga: string, id: string, startedAt: number, fields: object = {}) =>
  store.put(
    rowKey(saga, 'run', id),
    utf8(JSON.stringify({ version: 1, phase: 'running', startedAt, dueAt: startedAt, ...fields })),
  )

/** Stores runs without entries, entries of runs that have moved or are gone, and sentinels. */
async function putOldStore(store: KeyValueStore): Promise<void> {
  const undone = { phase: 'undone', endedAt: 90 }
  await putRun(store, 'order', 'new', 1, { group: 'acme' })
  await putRun(store, 'order', 'moved', 2, { runId: 'a', phase: 'done', indexedPhase: 'running', endedAt: 9 })
  await putRun(store, 'order', 'asleep', 3, { waitsFor: ['pause'], dueAt: NEVER })
  await putRun(store, 'order', 'woken', 4, { waitsFor: ['pause'], dueAt: 50 })
  await putRun(store, 'order', 'failed', 5, { ...undone, error: 'sold out' })
  await putRun(store, 'order', 'cancelled', 6, { ...undone, error: 'it was cancelled' })
  await store.put(rowKey('order', 'run', 'malformed'), utf8('{'))
  await store.put(rowKey('order', 'log', 'new', 'pay'), utf8('{"order":0,"beganAt":1}'))
  await putRun(store, 'order:refund', '주문', 7)
  const stale = [
    entryKey('order', undefined, 'running', positionOf(2, 'moved')),
    entryKey('order', 'acme', 'done', positionOf(8, 'gone')),
    entryKey('unused', undefined, 'failed', positionOf(8, 'gone')),
    ...['order', 'empty'].map((saga) => jobKey(endedQueueOf(saga), { id: '', priority: 0, dueAt: 0 })),
  ]
  for (const key of stale) await store.put(key, utf8(''))
}

const rowsOf = async (store: KeyValueStore) =>
  (await Array.fromAsync(store.range(prefixRange(utf8('+'))))).map(({ key, value, version }) => ({
    row: `${text(key)} ${text(value)}`,
    version,
  }))

const contentsOf = async (store: KeyValueStore): Promise<string[]> =>
  (await rowsOf(store)).map(({ row }) => row)

/** Crashes just after the write with this number. Each write takes so long that a checkpoint is due. */
async function migrate({ runtime, sleep }: Processes, store: KeyValueStore, crashAt = 0): Promise<void> {
  let writes = 0
  const client = new Proxy(store, {
    get(_, name) {
      const member = Reflect.get(store, name)
      if (name !== 'commit' && name !== 'put' && name !== 'delete') return member?.bind?.(store) ?? member
      return async (...given: unknown[]) => {
        const number = ++writes
        if (crashAt === 0 || number <= crashAt) {
          const result = await member.apply(store, given)
          await sleep(1_000)
          if (number !== crashAt) return result
        }
        throw new Error('crash')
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
  await migrateStore(target, { runtime, list: [sagasMigration] })
}

test('old runs are listed by state and key, no stale row is left, and no run or journal is written', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    await putOldStore(store)
    const isOfRun = ({ row }: { readonly row: string }) => ['run', 'log'].includes(row.split('\0')[2]!)
    const before = (await rowsOf(store)).filter(isOfRun)
    await migrate(processes, store)
    expect((await rowsOf(store)).filter(isOfRun)).toEqual(before)

    const saga = dure.saga('order', () => {})
    expect(await idsOf(saga, { state: 'running' })).toEqual(['new', 'woken'])
    expect(await idsOf(saga, { state: 'waiting' })).toEqual(['asleep'])
    expect(await idsOf(saga, { state: 'done' })).toEqual(['moved'])
    expect(await idsOf(saga, { state: 'undone', newestFirst: true })).toEqual(['cancelled', 'failed'])
    expect(await idsOf(saga, { state: 'stuck' })).toEqual(['malformed'])
    expect(await idsOf(saga, { key: 'acme' })).toEqual(['new'])
    const refund = dure.saga('order:refund', () => {})
    expect(await idsOf(refund, { newestFirst: true })).toEqual(['주문'])
    expect(await countFailures({ store, runtime: processes.runtime }, 'order', { sinceMs: 0 })).toBe(1)
    const stale = (await contentsOf(store)).filter((row) => /gone|running\0\d+:moved|:ended/.test(row))
    expect(stale).toEqual([])
  }))

test('after a crash at any write, the migration ends with the same rows, and repeating it writes none', () =>
  inVirtualTime(async (processes) => {
    const oldStore = async () => {
      const store = processes.separateStore()
      await putOldStore(store)
      await Promise.all(range(520).map((n) => putRun(store, 'order', `backlog ${n}`, 100 + n)))
      return store
    }
    const whole = await oldStore()
    await migrate(processes, whole)
    const expected = await contentsOf(whole)
    expect(expected.filter((row) => row.includes(':backlog'))).toHaveLength(520)
    let crashAt = 0
    for (let hasCrashed = true; hasCrashed;) {
      const store = await oldStore()
      hasCrashed = await migrate(processes, store, ++crashAt).then(
        () => false,
        (error) => error.message === 'crash' || Promise.reject(error),
      )
      const before = await rowsOf(store)
      await migrate(processes, store)
      expect(await contentsOf(store)).toEqual(expected)
      if (!hasCrashed) expect(await rowsOf(store)).toEqual(before)
    }
    expect(crashAt).toBeGreaterThan(15)
  }))

test('each position continues with the rows that are left', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const { store } = start()
    await putOldStore(store)
    await Promise.all(range(600).map((n) => putRun(store, 'order', `backlog ${n}`, 100 + n)))
    const stepsFrom = (position?: string) => Array.fromAsync(sagasMigration.run({ store, runtime }, position))
    await stepsFrom()
    const steps = await stepsFrom()
    expect(steps.map(({ rowCount }) => rowCount)).toEqual([512, 98, 512, 95, 1, 1])
    for (const [at, { position }] of steps.entries())
      expect(await stepsFrom(position)).toEqual(steps.slice(at + 1))
  }))
