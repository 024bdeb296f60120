import { Readable } from 'node:stream'
import { afterAll, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Dure } from '../../app/dure.ts'
import { openDirectory } from '../../cluster/node/host/open-directory.ts'
import { runInProcess } from '../testing/run-in-process.ts'
import { readExpiries } from './keyspace-expiries.ts'

const directory = temporaryDirectory('copy-keyspace')
const store = await openDirectory(directory)
const dure = new Dure(store)
const HOUR_MS = 3_600_000
const call = { timeoutMs: 60_000 }
/** A proxy that ignores `close`. Each command closes its store, but all tests share this one. */
const shared = new Proxy(store, {
  get(_, name) {
    if (name === 'close' || name === Symbol.asyncDispose) return async () => {}
    const member: unknown = Reflect.get(store, name, store)
    return typeof member === 'function' ? member.bind(store) : member
  },
})

afterAll(() => dure.close())

const command = (args: readonly string[], stdin = '') =>
  runInProcess(['--connect', '127.0.0.1:7001', '--timeout-ms', '60000', ...args], {
    stdin,
    store: () => shared,
  })
const run = (...args: readonly string[]) => command(['copy', ...args])
const copy = (from: string, to: string, ...rest: readonly string[]) =>
  run('--keyspace', from, '--to-keyspace', to, ...rest)
const read = async (name: string, key: string) => (await dure.keyspace(name).get(key, call)).value

test('numbers keep their checksum through every kind, and a partial copy is resumed', {
  timeout: 60_000,
}, async () => {
  await Promise.all(Array.from({ length: 130 }, (_, i) => dure.keyspace('plain').put(`k${i}`, i - 1, call)))
  const kinds = {
    split: { split: 'ring', partitions: 2 },
    primary: { copy: 'primary' },
    counter: { type: 'counter' },
    siblings: { conflicts: 'siblings' },
    quorum: {},
  } as const
  for (const [name, options] of Object.entries(kinds)) await dure.createKeyspace(name, options, call)
  await dure.keyspace('counter').update('k5', (count) => count.add(4), call)
  const names = ['plain', ...Object.keys(kinds), 'back']
  const results = []
  for (const [i, to] of names.slice(1).entries()) {
    const { stdout, stderr } = await copy(names[i]!, to, '--json')
    expect(stderr).toBe('')
    results.push(JSON.parse(stdout))
  }
  expect(results.map(({ written }) => written)).toEqual([130, 130, 129, 130, 130, 130])
  expect(new Set(results.map(({ checksum }) => checksum)).size).toBe(1)
  expect(await read('back', 'k5')).toBe(4)
})

test('siblings and sets are kept, and what does not fit is named before any write', {
  timeout: 60_000,
}, async () => {
  for (const name of ['carts', 'carts-2']) await dure.createKeyspace(name, { conflicts: 'siblings' }, call)
  await dure.createKeyspace('tags', { type: 'set' }, call)
  const carts = dure.keyspace('carts')
  await carts.put('empty', [], call)
  const replaces = await carts.get('ada', call)
  for (const value of [['milk'], ['tea']]) await carts.put('ada', value, { ...call, replaces })
  expect((await copy('carts', 'carts-2')).code).toBe(0)
  expect(await dure.keyspace('carts-2').get('ada', call)).toMatchObject({
    siblings: [expect.anything(), expect.anything()],
  })
  expect((await copy('carts', 'tags')).stderr).toContain('"ada" has 2 siblings')
  expect(await read('tags', 'empty')).toBeUndefined()
  await carts.put('ada', ['tea', 'milk', 7], { ...call, replaces: await carts.get('ada', call) })
  expect((await copy('carts', 'tags')).stderr).toContain('tags has 2 keys; count and checksum match')
  expect((await copy('carts', 'carts-2')).stderr).toContain('carts-2 is not empty: its key "ada"')
})

test('the commands choose no kind, and show and replace siblings by their context', {
  timeout: 60_000,
}, async () => {
  for (const flags of [[], ['--copies', '3']])
    expect((await command(['keyspace', 'create', 'notes', ...flags])).stderr).toContain('--copy quorum')
  await command(['keyspace', 'create', 'notes', '--conflicts', 'siblings'])
  const inNotes = (...args: readonly string[]) => command([...args, '--keyspace', 'notes'])
  const lines = async (...args: readonly string[]) =>
    (await inNotes(...args, '--json')).stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
  await inNotes('put', 'a', '1')
  expect((await inNotes('put', 'a', '2')).stderr).toContain('replaces')
  const [{ context }] = await lines('get', 'a')
  for (const value of ['2', '3']) await inNotes('put', 'a', value, '--replaces', context)
  for (const args of [['get', 'a'], ['list']])
    expect((await lines(...args)).map(({ value }) => value).sort()).toEqual([2, 3])
  const ambiguous = await inNotes('get', 'a')
  expect(ambiguous).toMatchObject({ code: 64, stdout: '' })
  expect(ambiguous.stderr).toMatch(/sibling +[23]\nsibling +[23]\ncontext .*has\s2\ssiblings/s)
  await inNotes('put', 'a', '4', '--replaces', (await lines('get', 'a'))[0].context)
  await inNotes('delete', 'a', '--replaces', context)
  expect(await lines('list')).toMatchObject([{ value: 4 }])
  expect(await inNotes('get', 'a')).toMatchObject({ code: 0, stdout: '4' })
})

async function ttlsOf(keyspace: string): Promise<Record<string, number>> {
  const found = await readExpiries(store, keyspace, call)
  const hours = (deadlineMs: number): number => Math.round((deadlineMs - performance.now()) / HOUR_MS)
  return Object.fromEntries([...found.deadlinesMs!].map(([key, deadlineMs]) => [key, hours(deadlineMs)]))
}

test('TTLs are kept through every kind that has them, no key becomes permanent without --drop-ttls, and leased keys are left out', {
  timeout: 60_000,
}, async () => {
  await dure.createKeyspace('ttl-split', { split: 'ring', partitions: 2 }, call)
  await dure.createKeyspace('ttl-primary', { copy: 'primary' }, call)
  await dure.createKeyspace('ttl-quorum', {}, call)
  await dure.createKeyspace('ttl-siblings', { conflicts: 'siblings' }, call)
  const keys = dure.keyspace('ttl')
  await keys.put('permanent', 0, call)
  for (const hours of [1, 2, 3]) await keys.put(`k${hours}`, hours, { ...call, ttlMs: hours * HOUR_MS })
  // Simulate leftovers of an earlier copy: `k1` lacks its TTL, and `gone` has since expired in the source.
  await dure.keyspace('ttl-split').put('k1', 1, call)
  await dure.keyspace('ttl-back').put('gone', 1, { ...call, ttlMs: 59_000 })
  const names = ['ttl', 'ttl-split', 'ttl-primary', 'ttl-quorum', 'ttl-back']
  for (const [i, to] of names.slice(1).entries()) {
    const { stdout, stderr } = await copy(names[i]!, to, '--json')
    expect(stderr).toBe('')
    expect(JSON.parse(stdout)).toMatchObject({ keys: 4, expiring: 3 })
    expect(await ttlsOf(to)).toMatchObject({ k1: 1, k2: 2, k3: 3 })
  }
  for (const name of names) {
    const { stdout } = await command(['export', '--keyspace', name])
    await dure.keyspace(name).put('k1', 'permanent', call)
    expect(await command(['import', '-', '--keyspace', name], stdout)).toMatchObject({ code: 0 })
    expect(await ttlsOf(name)).toMatchObject({ k1: 1, k2: 2, k3: 3 })
  }
  const line = '{"key":"a","encoding":"json","value":1,"ttl_ms":1000}'
  expect((await command(['import', '-', '--keyspace', 'ttl-siblings'], line)).stderr).toContain('--drop-ttls')
  expect((await copy('ttl', 'ttl-siblings')).stderr).toMatch(/has 3 keys with a TTL.*--drop-ttls/s)
  expect(await read('ttl-siblings', 'permanent')).toBeUndefined()
  expect((await copy('ttl', 'ttl-none', '--drop-ttls')).code).toBe(0)
  expect(await ttlsOf('ttl-none')).toEqual({})
  await using lease = await dure.lease({ ttlMs: 60_000 })
  await keys.put('leased', 1, { ...call, lease })
  expect((await copy('ttl', 'ttl-leased')).stderr).toContain('left out 1 key on a lease')
  const { stdout } = await copy('ttl', 'ttl-siblings', '--drop-ttls', '--json')
  expect(JSON.parse(stdout)).toMatchObject({ keys: 4, leased: 1 })
  for (const name of ['ttl-leased', 'ttl-siblings']) expect(await read(name, 'leased')).toBeUndefined()
})

test('keys that expire during the copy do not fail it, and expire in the target', {
  timeout: 60_000,
}, async () => {
  const keys = dure.keyspace('brief')
  await keys.put('permanent', 0, call)
  await Promise.all(
    Array.from({ length: 200 }, (_, i) => keys.put(`k${i}`, i, { ...call, ttlMs: 100 + i * 2 })),
  )
  expect(await copy('brief', 'brief-2')).toMatchObject({ code: 0 })
  const count = async () => (await Readable.from(dure.keyspace('brief-2').list()).toArray()).length
  await expect.poll(count, { timeout: 30_000 }).toBe(1)
})

test('the flags of the two kinds of copy are not mixed', async () => {
  expect((await run('--to-keyspace', 'b')).stderr).toContain('needs both names')
  expect((await copy('a', 'b', '--allow-connected')).stderr).toContain('is for copying a whole store')
  expect((await copy('missing', 'b')).stderr).toContain('has no keys and no settings')
})
