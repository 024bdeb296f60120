import { spawn } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { afterEach, expect, test, vi } from 'vitest'
import { skipWithout } from '../../../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { groupId, logIndex, nodeId, term } from '../../../../foundation/ids.ts'
import type { Table, TablePosition, TableStore } from '../table.ts'
import { openDatabase } from './environment.ts'
import { FORMAT_KEY, metaKey, rowPrefix, withPrefix } from './key.ts'
import { type LmdbTablesOptions, openLmdbTables } from './lmdb-table-store.ts'
import { RowArena } from './overlay/row-arena.ts'

const membership = {
  voters: [nodeId(1)],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
const at = (index: number): TablePosition => ({ index: logIndex(index), term: term(1), membership })
const group = groupId(1)
const program = fileURLToPath(new URL('./testing/flush-forever.ts', import.meta.url))

const directories: string[] = []
function directory(): string {
  const made = temporaryDirectory('lmdb')
  directories.push(made)
  return made
}
afterEach(() => {
  for (const made of directories.splice(0)) rmSync(made, { recursive: true })
})

const open = (path: string, options: Partial<LmdbTablesOptions> = {}): Promise<TableStore> =>
  new Promise((resolve, reject) => {
    const abort = (reason: Error): void => {
      throw reason
    }
    openLmdbTables({ directory: path, abort, ...options }, (error, tables) =>
      tables === undefined ? reject(error) : resolve(tables),
    )
  })

const close = (store: TableStore): Promise<void> => new Promise((resolve) => store.close(resolve))
const flush = (table: Table): Promise<TablePosition> => new Promise((resolve) => table.flush(resolve))

test('a frozen view returns stored rows of any size intact, and allocates small ones together', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const sizes = [0, 5_000, 70_000, 1_000_000, 20_000, ...Array.from({ length: 200 }, (_, size) => size)]
  const rows = sizes.map((size, i) => ({ key: Uint8Array.of(i), value: new Uint8Array(size).fill(i) }))
  table.commit(rows, at(1))
  await flush(table)
  const view = table.freeze()
  const found = [...view.scan(Uint8Array.of(0), undefined)]
  view.close()
  await close(store)
  expect(isDeepStrictEqual(found, rows)).toBe(true)
  expect(new Set(found.flatMap(({ key, value }) => [key.buffer, value.buffer])).size).toBeLessThan(20)
})

test('a range that was empty shows its new rows before, during and after their flush', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const keysUpTo = (to: string) => [...table.scan(utf8('a'), utf8(to))].map(({ key }) => text(key))
  table.commit([{ key: utf8('d'), value: utf8('1') }], at(1))
  await flush(table)
  expect([keysUpTo('c'), keysUpTo('e')]).toEqual([[], ['d']])
  table.commit([{ key: utf8('b'), value: utf8('2') }], at(2))
  void flush(table)
  while (table.durablePosition.index < 2) {
    expect(keysUpTo('c')).toEqual(['b'])
    await new Promise(setImmediate)
  }
  expect(keysUpTo('c')).toEqual(['b'])
  await close(store)
})

test('a range that is cached as empty reflects a row that is repeatedly inserted, enlarged and deleted', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const values = () => [...table.scan(utf8('b'), utf8('c'))].map(({ value }) => text(value))
  table.commit([{ key: utf8('c'), value: utf8('outside') }], at(1))
  expect(values()).toEqual([])
  for (const [i, value] of [
    'x',
    undefined,
    'y'.repeat(100),
    undefined,
    'z',
    'z'.repeat(300),
    undefined,
  ].entries()) {
    table.commit([{ key: utf8('b'), value: value === undefined ? undefined : utf8(value) }], at(2 + i))
    expect(values()).toEqual(value === undefined ? [] : [value])
  }
  await close(store)
})

test('a row and a short range that are read repeatedly reflect later flushes', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const scanned = (reverse: boolean) =>
    [...table.scan(utf8('a'), utf8('c'), reverse)].map(({ value }) => text(value))
  for (const [round, value] of ['one', 'two', undefined].entries()) {
    const changes = ['a', 'b'].map((key) => ({
      key: utf8(key),
      value: value === undefined ? value : utf8(value + key),
    }))
    table.commit(changes, at(round + 1))
    await flush(table)
    // Flush again so that the reads below go to LMDB. The rows of the latest flush are still served from memory.
    table.commit([{ key: utf8('z'), value: utf8('z') }], at(round + 1))
    await flush(table)
    const expected = value === undefined ? [] : [`${value}a`, `${value}b`]
    for (let i = 0; i < 3; i++) {
      expect([scanned(true).reverse(), scanned(false)]).toEqual([expected, expected])
      expect(table.get(utf8('a'))).toEqual(expected[0] && utf8(expected[0]))
      for (const row of table.scan(utf8('a'), utf8('c'))) row.value.fill(0)
    }
  }
  await close(store)
})

test('a row that was damaged, or that appears under another key, is detected', async () => {
  const path = directory()
  const store = await open(path)
  const table = store.open(group, membership)
  table.commit(
    [
      { key: utf8('a'), value: utf8('1') },
      { key: utf8('b'), value: utf8('2') },
      { key: utf8('c'), value: utf8('3') },
    ],
    at(1),
  )
  await flush(table)
  await close(store)

  const database = openDatabase(path)
  const key = (name: string): Uint8Array => withPrefix(rowPrefix(group, 1), utf8(name))
  const stored = database.get(key('a'))!.slice()
  database.putSync(key('b'), stored)
  stored[stored.length - 1]! ^= 1
  database.putSync(key('a'), stored)
  await database.close()

  const again = await open(path)
  const damaged = again.open(group, membership)
  expect(() => damaged.get(utf8('a'))).toThrow(
    expect.objectContaining({
      code: 'corrupt',
      message: expect.stringContaining('rebuilt from its peers'),
    }),
  )
  expect(() => damaged.get(utf8('b'))).toThrow(expect.objectContaining({ code: 'corrupt' }))
  expect(text(damaged.get(utf8('c'))!)).toBe('3')
  expect(() => [...damaged.scan(utf8('a'), undefined)]).toThrow(expect.objectContaining({ code: 'corrupt' }))
  await close(again)
})

test('a newer format, and a damaged position, are refused', async () => {
  const path = directory()
  const store = await open(path)
  const table = store.open(group, membership)
  table.commit([], at(1))
  await flush(table)
  await close(store)

  const database = openDatabase(path)
  const meta = database.get(metaKey(group))!.slice()
  meta[20]! ^= 1
  database.putSync(metaKey(group), meta)
  await database.close()
  const again = await open(path)
  expect(() => again.open(group, membership)).toThrow(expect.objectContaining({ code: 'corrupt' }))
  await close(again)

  const newer = openDatabase(path)
  newer.putSync(FORMAT_KEY, utf8('2'))
  await newer.close()
  await expect(open(path)).rejects.toMatchObject({
    code: 'data-directory',
    message: expect.stringContaining('format 2'),
  })
})

const inWorker = `-e "const [path, ...argv] = process.argv.slice(1); new worker_threads.Worker(path, { argv, execArgv: [] }).on('exit', (code) => process.exitCode = code)"`

test.for([
  ['the main thread', ''],
  ['a worker', inWorker],
])('a full disk stops a node in %s with a clear error, and durable rows are kept', async ([, flags]) => {
  skipWithout('posix')
  const path = directory()
  // A file size limit, which affects LMDB like a full disk.
  const command = `ulimit -f 8192; exec "${process.execPath}" ${flags} "${program}" "${path}" grow`
  const child = spawn('sh', ['-c', command], { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = new Promise((resolve) => child.on('exit', resolve))
  const lines: string[] = []
  for await (const line of createInterface({ input: child.stdout })) lines.push(line)
  expect(await ended).toBe(3)
  expect(lines.pop()).toMatch(/^disk: cannot write the tables in .*: the disk failed or is full/)
  const store = await open(path)
  const table = store.open(group, membership)
  expect(table.position.index).toBe(Number(lines.pop()))
  expect([...table.scan(utf8('row'), undefined)].length).toBe(50)
  await close(store)
})

test('views are bounded in number', async () => {
  const store = await open(directory(), { viewsMax: 2 })
  const table = store.open(group, membership)
  const first = table.freeze()
  const second = table.openSnapshot()
  expect(() => table.freeze()).toThrow(expect.objectContaining({ code: 'overloaded', retryable: true }))
  first.close()
  table.freeze().close()
  second.close()
  await close(store)
})

test('rows of a table that a snapshot replaced are removed after a while', async () => {
  const path = directory()
  const store = await open(path)
  const table = store.open(group, membership)
  table.commit(
    Array.from({ length: 5_000 }, (_, i) => ({ key: utf8(`old ${i}`), value: utf8('x') })),
    at(1),
  )
  await flush(table)
  const source = store.open(groupId(2), membership)
  source.commit([{ key: utf8('new'), value: utf8('y') }], at(9))
  await flush(source)
  const snapshot = source.openSnapshot()
  const chunk = await new Promise<Uint8Array>((resolve) => snapshot.read(0, resolve))
  snapshot.close()
  const receiver = table.receiveSnapshot(at(9))
  await new Promise<void>((resolve) => receiver.write(0, chunk, () => resolve()))
  await new Promise<void>((resolve) => receiver.install(() => resolve()))
  expect([...table.scan(utf8(''), undefined)].length).toBe(1)
  // The table removes one batch of replaced rows between flushes. Ten flushes are enough to remove them all.
  for (let i = 10; i < 20; i++) {
    table.commit([], at(i))
    await flush(table)
  }
  await close(store)
  const database = openDatabase(path)
  const left = [...database.getKeys({ start: rowPrefix(group, 1), end: rowPrefix(group, 2) })]
  expect(left.length).toBe(0)
  await database.close()
})

test('a process that is killed at any time leaves rows and a position that belong to the same flush', async () => {
  const path = directory()
  let least = 0
  for (let run = 0; run < 3; run++) {
    const child = spawn(process.execPath, [program, path], { stdio: ['ignore', 'pipe', 'inherit'] })
    const ended = new Promise((resolve) => child.on('exit', resolve))
    let lines = 0
    for await (const line of createInterface({ input: child.stdout })) {
      least = Number(line)
      if (++lines === 5 + run) child.kill('SIGKILL')
    }
    await ended
    const store = await open(path)
    const table = store.open(group, membership)
    const { index } = table.position
    expect(index).toBeGreaterThanOrEqual(least)
    const rows = [...table.scan(utf8(''), undefined)]
    expect(rows.length).toBe(50)
    for (const { value } of rows) expect(text(value)).toBe(String(index))
    await close(store)
  }
  expect(readFileSync(join(path, 'data.mdb')).length).toBeGreaterThan(0)
})

test('scans that jump over tombstones return every live row, through puts, deletes and flushes', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const live = new Set<number>()
  const keyOf = (number: number) => utf8(`${1_000 + number}`)
  const anyNumber = fc.nat(400)
  const anyStep = fc.tuple(fc.nat(19), anyNumber, anyNumber)
  let index = 0
  const change = (from: number, count: number, value: Uint8Array | undefined): void => {
    for (let number = from; number < from + count; number++) {
      table.commit([{ key: keyOf(number), value }], at(++index))
      if (value === undefined) live.delete(number)
      else live.add(number)
    }
  }
  for (const [step, [action, first, second]] of (await fc.sample(anyStep, { numRuns: 4_000 })).entries()) {
    if (action < 4) change(first, 1, utf8('v'))
    else if (action === 4) change(first, second % 40, utf8('v'))
    else if (action < 8) change(first, second % 80, undefined)
    else {
      const [from, to] = action < 14 ? [0, 500] : [first, second]
      const found = [...table.scan(keyOf(from), keyOf(to))].map(({ key }) => Number(text(key)) - 1_000)
      expect(found).toEqual([...live].filter((number) => number >= from && number < to).sort((a, b) => a - b))
    }
    if (step % 1_000 === 400) void flush(table)
    if (step % 50 === 0) await new Promise(setImmediate)
  }
  await close(store)
})

test('only the first scan from the head of a drained queue steps over its tombstones', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const keyOf = (number: number) => utf8(`job/${10_000 + number}`)
  const head = () => [...table.scan(utf8('job/'), utf8('job0'))].map(({ key }) => text(key))
  table.commit(
    Array.from({ length: 5_000 }, (_, i) => ({ key: keyOf(i), value: undefined })),
    at(1),
  )
  using keyAt = vi.spyOn(RowArena.prototype, 'keyAt')
  expect(head()).toEqual([])
  expect(keyAt.mock.calls.length).toBeGreaterThanOrEqual(5_000)
  keyAt.mockClear()
  table.commit(
    [2_000, 6_000].map((number) => ({ key: keyOf(number), value: utf8('v') })),
    at(2),
  )
  expect(head()).toEqual(['job/12000', 'job/16000'])
  expect(keyAt.mock.calls.length).toBeLessThan(50)
  await close(store)
})

test('a range that stays empty is not searched again until a row is put in it', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const keysIn = (from: string, to: string) =>
    [...table.scan(utf8(from), utf8(to))].map(({ key }) => text(key))
  const put = (key: string, index: number) => table.commit([{ key: utf8(key), value: utf8('v') }], at(index))
  put('a', 1)
  for (let scan = 0; scan < 2; scan++) expect([keysIn('b', 'd'), keysIn('e', 'a')]).toEqual([[], []])
  put('d', 2)
  using compareKey = vi.spyOn(RowArena.prototype, 'compareKey')
  expect(keysIn('b', 'd')).toEqual([])
  expect(compareKey).not.toHaveBeenCalled()
  expect([keysIn('a', 'd'), keysIn('b', 'e')]).toEqual([['a'], ['d']])
  put('c', 3)
  expect(keysIn('b', 'd')).toEqual(['c'])
  put('b', 4)
  expect(keysIn('b', 'd')).toEqual(['b', 'c'])
  await close(store)
})

test('repeated scans of overlapping, mostly empty ranges return every live row', async () => {
  const store = await open(directory())
  const table = store.open(group, membership)
  const live = new Set<string>()
  const anyKey = fc.constantFrom(...'abcdefgh')
  const steps = await fc.sample(fc.tuple(fc.nat(39), anyKey, anyKey), { numRuns: 8_000 })
  for (const [step, [action, from, to]] of steps.entries()) {
    if (action < 2) {
      const keys = action === 0 ? [from] : [...live]
      const value = action === 0 ? utf8('v') : undefined
      table.commit(
        keys.map((key) => ({ key: utf8(key), value })),
        at(step + 1),
      )
      if (action === 0) live.add(from)
      else live.clear()
    }
    const found = [...table.scan(utf8(from), utf8(to))].map(({ key }) => text(key))
    expect(found).toEqual([...live].filter((key) => key >= from && key < to).sort())
    if (step % 400 === 100) void flush(table)
    if (step % 400 === 200) await flush(table)
  }
  await close(store)
})
