import { expect, test } from 'vitest'
import type { Migration } from '../blocks/core/migration.ts'
import { inVirtualTime, type Processes } from '../blocks/core/testing/in-virtual-time.ts'
import { text, utf8 } from '../foundation/bytes.ts'
import { countSessions } from '../ports/key-value/count-sessions.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { restoredKey } from '../ports/key-value/restore-markers.ts'
import { type MigrationTarget, STORE_FORMAT, type StoredFormat } from '../ports/key-value/store-format.ts'
import { checkMigration, type MigrationProgress, migrateStore } from './migrate-store.ts'
import { migrations } from './migrations.ts'

const OLD: StoredFormat = { format: STORE_FORMAT - 1, isMigrating: false }
const CURRENT: StoredFormat = { format: STORE_FORMAT, isMigrating: false }
const STEPS = 6

/** A store with a format, whose write number `crashAt` is applied and then fails. */
function setUp({ start, sleep, runtime }: Processes, format: StoredFormat | undefined) {
  const { store } = start()
  const state = { format, writes: 0, crashAt: 0, steps: [] as string[] }
  const wrote = (): void => {
    if (++state.writes === state.crashAt) throw new Error('crash')
  }
  const crashing = {
    get: store.get.bind(store),
    put: (key: Uint8Array, value: Uint8Array) => store.put(key, value).finally(wrote),
    delete: (key: Uint8Array) => store.delete(key).finally(wrote),
  } as unknown as KeyValueStore
  const mark = async (isMigrating: boolean): Promise<void> => {
    state.format = { format: STORE_FORMAT, isMigrating }
    wrote()
  }
  const target: MigrationTarget = {
    readFormat: async () => state.format,
    countSessions: (call) => countSessions(store, call),
    beginMigration: () => mark(true).then(() => crashing),
    finishMigration: () => mark(false),
    [Symbol.asyncDispose]: async () => {},
  }
  const writing = (name: string, format = STORE_FORMAT): Migration => ({
    name,
    format,
    async *run(context, position = '0') {
      for (let at = Number(position); at < STEPS; at++) {
        await sleep(600)
        state.steps.push(`${name}${at}`)
        await context.store.put(utf8(`${name}${at}`), utf8(''))
        yield { position: `${at + 1}`, rowCount: 10 }
      }
    },
  })
  const list = [writing('earlier', OLD.format), writing('a'), writing('b')]
  const keys = async () =>
    (await Array.fromAsync(store.range({ from: utf8('') }))).map(({ key }) => text(key))
  return { state, target, keys, options: { runtime, list } }
}

const rowsOf = (...names: string[]) =>
  names.flatMap((name) => Array.from({ length: STEPS }, (_, at) => name + at))

test('the migrations of newer formats run in order, report their progress, and leave no checkpoint', () =>
  inVirtualTime(async (processes) => {
    const { state, target, keys, options } = setUp(processes, OLD)
    const progress: MigrationProgress[] = []
    await migrateStore(target, { ...options, onProgress: (each) => progress.push(each) })
    expect([state.steps, await keys(), state.format]).toEqual([rowsOf('a', 'b'), rowsOf('a', 'b'), CURRENT])
    expect(progress.filter(({ isDone }) => isDone)).toEqual([
      { name: 'a', rowCount: 60, isDone: true },
      { name: 'b', rowCount: 60, isDone: true },
    ])
  }))

test('a migration continues after a crash at any write, and the store is closed until it has finished', async () => {
  for (let crashAt = 1, hasCrashed = true; hasCrashed; crashAt++)
    await inVirtualTime(async (processes) => {
      const { state, target, keys, options } = setUp(processes, OLD)
      const due = { ...options, list: options.list.slice(1) }
      state.crashAt = crashAt
      hasCrashed = await migrateStore(target, due).then(
        () => false,
        () => true,
      )
      if (!state.format!.isMigrating) expect(await keys()).toEqual(rowsOf('a', 'b'))
      const wasAtEnd = state.steps.length === 2 * STEPS
      await migrateStore(target, due)
      expect([await keys(), state.format]).toEqual([rowsOf('a', 'b'), CURRENT])
      // Only the steps of the last second are repeated.
      if (!wasAtEnd) expect(state.steps.length).toBeLessThanOrEqual(2 * STEPS + 2)
    })
})

test('an interrupted migration repeats no step, and keeps its count of rows', () =>
  inVirtualTime(async (processes) => {
    const { state, target, options } = setUp(processes, OLD)
    const interrupt = new AbortController()
    const first = migrateStore(target, {
      ...options,
      call: { signal: interrupt.signal },
      onProgress: () => interrupt.abort(),
    })
    await expect(first).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown' })
    const counts: number[] = []
    await migrateStore(target, { ...options, onProgress: ({ rowCount }) => counts.push(rowCount) })
    expect([state.steps, counts[0]]).toEqual([rowsOf('a', 'b'), 20])
  }))

test.for([undefined, CURRENT])('no migration runs on a store with the format %o', (format) =>
  inVirtualTime(async (processes) => {
    const { state, target, options } = setUp(processes, format)
    await migrateStore(target, options)
    expect([state.steps, state.format]).toEqual([[], CURRENT])
  }),
)

test('a worker holds back the migration until it has closed, and the marker of a restore does not', () =>
  inVirtualTime(async (processes) => {
    const { state, target } = setUp(processes, OLD)
    const { dure, store } = processes.start()
    await store.put(restoredKey, utf8('null'))
    await dure.queue('mails').work(() => {})
    await processes.sleep(100)
    await expect(checkMigration(target, 'the store')).rejects.toThrow(
      /^a process is still working on the store, so nothing was changed: stop the applications/,
    )
    await dure.close()
    expect([await checkMigration(target, 'the store'), state.writes]).toEqual([OLD, 0])
  }))

test('a newer format is refused with both numbers', () =>
  inVirtualTime(async (processes) => {
    const { target } = setUp(processes, { format: STORE_FORMAT + 1, isMigrating: false })
    await expect(checkMigration(target, 'the store')).rejects.toThrow(
      `the store has format ${STORE_FORMAT + 1}, but this release of Dure uses format ${STORE_FORMAT}: upgrade Dure`,
    )
  }))

test('the list is in the order of the formats, and a name identifies one migration', () => {
  const formats = migrations.map(({ format }) => format)
  expect([...formats, STORE_FORMAT].toSorted((a, b) => a - b)).toEqual([...formats, STORE_FORMAT])
  expect(new Set(migrations.map(({ name }) => name)).size).toBe(migrations.length)
})
