import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable, Writable } from 'node:stream'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { keyspaceEnd, keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { replaceCalls } from '../../server/testing/replace-calls.ts'
import { exitCodes } from '../exit-code.ts'
import { runCommandLine } from '../program.ts'
import { runInProcess } from '../testing/run-in-process.ts'

let model: ReferenceModel
let directory: string
beforeEach(() => {
  model = new ReferenceModel()
  directory = temporaryDirectory('export-test')
})

const CONNECT = ['--connect', '127.0.0.1:7001']
const open = (): KeyValueStore => new ReferenceStore(model)
const run = (args: readonly string[], stdin = '', store = open) =>
  runInProcess([...args, ...CONNECT], { stdin, store })

type Bytes = string | Uint8Array
const bytes = (given: Bytes): Uint8Array => (typeof given === 'string' ? utf8(given) : given)

async function put(rows: readonly (readonly [Bytes, Bytes])[]): Promise<void> {
  const store = open()
  for (const [key, value] of rows)
    await store.put(concatBytes([keyspacePrefix('default'), bytes(key)]), bytes(value))
}

async function stored(keyspace: string): Promise<string[]> {
  const from = keyspacePrefix(keyspace)
  const rows: string[] = []
  for await (const { key, value } of open().range({ from, to: keyspaceEnd(keyspace) }))
    rows.push(`${key.subarray(from.length)} ${value}`)
  return rows
}

const numbered = (count: number) => put(Array.from({ length: count }, (_, i) => [`k${i}`, `${i}`] as const))

/** Returns a factory for stores whose first `times` range scans fail with `snapshot-expired` at row 300. */
const losingSnapshots = (times: number) => (): KeyValueStore => {
  const inner = open()
  let left = times
  return replaceCalls(inner, {
    range: async function* (range, options) {
      let count = 0
      for await (const row of inner.range(range, options)) {
        if (++count === 300 && left-- > 0) throw new DureError('snapshot-expired', 'the snapshot has expired')
        yield row
      }
    },
  })
}

test('import restores the bytes of every key and value', async () => {
  const values = [
    '{"id":9007199254740993, "v":1.10,"10":1e400,"value":"}\\\\","x":1,"x":2}',
    '18446744073709551615',
    'null',

    '"\\ud800"',
    '{\r\n "a": 1\n}',
    ' 1 ',
    '',
    'plain "text"',
    '\ufeff{}',
    '\0',
    Uint8Array.of(0xff, 0, 0xfe),
  ]
  const keys = [
    '007',
    'a\nb',
    '\ufeffa',
    'a\0b',
    '"{x}"',
    '日本',
    '\ufffd',
    Uint8Array.of(0xff),
    Uint8Array.of(0xfe),
  ]
  await put([
    ...values.map((value, i) => [`v${i}`, value] as const),
    ...keys.map((key) => [key, '1'] as const),
  ])
  const { stdout, stderr } = await run(['export'])
  expect(stdout).toContain(`{"key":"v0","encoding":"json","value":${values[0]}}\n`)
  expect(stderr).not.toContain('warning')
  expect(await run(['import', '-', '--keyspace', 'copy'], stdout)).toMatchObject({ code: exitCodes.fine })
  expect(await stored('copy')).toEqual(await stored('default'))
})

test('an import restores, replaces or drops the TTLs of an export, and every other loss is reported', async () => {
  await using store = open()
  await store.put(utf8('default\0a'), utf8('1'), { ttlMs: 5_000 })
  await store.put(utf8('default\0b'), utf8('2'), { lease: await store.lease({ ttlMs: 5_000 }) })
  const { stdout, stderr } = await run(['export'])
  expect(stderr).toContain('omitted 1 key on a lease')
  expect((await run(['export', '--format', 'csv'])).stdout).toContain('b,2')
  expect((await run(['export', '--format', 'csv'])).stderr).toContain('CSV omits the TTLs of 1 key')
  const ttlsAfter = async (lines: string, ...flags: string[]): Promise<unknown[]> => {
    await run(['import', '-', '--keyspace', 'copy', ...flags], lines)
    const copy = await run(['export', '--keyspace', 'copy'])
    return copy.stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).ttl_ms)
  }
  expect(await ttlsAfter(stdout)).toEqual([5_000])
  expect(await ttlsAfter(stdout.replace('5000', '1'))).toEqual([100])
  expect(await ttlsAfter(stdout, '--ttl', '1m')).toEqual([60_000])
  expect(await ttlsAfter(stdout, '--drop-ttls')).toEqual([undefined])
})

test.for([
  ['{"id":1}', '--key is required'],
  ['{"key":"a","encoding":"json","value":1,"ttl_ms":0}', '"ttl_ms" is 0'],
  ['{"key":"a","encoding":"json","value":1,"owner":"b"}', '--key is required'],
  ['{"key":"a","encoding":"base64","value":"?"}', 'not valid base64'],
  ['{"key":"a","encoding":"json","value":1,"siblings":[{"encoding":"text","value":"2"}]}', '--drop-siblings'],
] as const)('import without --key refuses %s', async ([line, message]) => {
  expect(await run(['import', '-'], line)).toMatchObject({
    code: exitCodes.usage,
    stderr: expect.stringContaining(message),
  })
})

test('CSV has a column for each field, and formulas stay text', async () => {
  await put([
    ['=k', '{"n":-1.10,"id":9007199254740993,"@f":"=1+1","key":"a\\nb"}'],
    ['b', '{"@f":" +1","tags":["x"],"n":"-2"}'],
    ['c', '-cmd'],
  ])
  expect((await run(['export', '--format', 'csv'])).stdout.split('\r\n')).toEqual([
    "\ufeff_key,value,n,id,'@f,key,tags",
    `'=k,,-1.10,9007199254740993,'=1+1,"a\nb",`,
    `b,,-2,,' +1,,"[""x""]"`,
    "c,'-cmd,,,,,",
    '',
  ])
})

test('a scan that loses its snapshot starts again, and writes each key once', async () => {
  await numbered(400)
  const file = join(directory, 'a.jsonl')
  expect((await run(['export', file], '', losingSnapshots(1))).stderr).toContain('starting again')
  expect(readFileSync(file, 'utf8')).toBe((await run(['export'])).stdout)
})

test('a failed export leaves no file, keeps the old one, and prints no records', async () => {
  await numbered(400)
  const old = join(directory, 'old.jsonl')
  writeFileSync(old, 'old')
  expect((await run(['export', old])).stderr).toContain('--overwrite')
  for (const args of [[join(directory, 'a.csv')], [old, '--overwrite'], []]) {
    const ran = await run(['export', ...args], '', losingSnapshots(9))
    expect(ran).toMatchObject({ code: exitCodes.unavailable, stdout: '' })
  }
  expect(readdirSync(directory)).toEqual(['old.jsonl'])
  expect(readFileSync(old, 'utf8')).toBe('old')
})

test.for(['old.jsonl', 'old.csv'])('an export of a misspelled keyspace fails, and keeps %s', async (name) => {
  await numbered(1)
  const old = join(directory, name)
  writeFileSync(old, 'old')
  for (const args of [[old, '--overwrite'], [join(directory, `new-${name}`)], []]) {
    const ran = await run(['export', ...args, '--keyspace', 'defualt'])
    expect(ran).toEqual({ code: exitCodes.no, stdout: '', stderr: expect.stringContaining('--allow-empty') })
  }
  expect([readdirSync(directory), readFileSync(old, 'utf8')]).toEqual([[name], 'old'])
  const allowed = await run(['export', old, '--overwrite', '--keyspace', 'defualt', '--allow-empty'])
  expect([allowed.code, readFileSync(old, 'utf8')]).toEqual([
    exitCodes.fine,
    expect.not.stringContaining('old'),
  ])
})

test('the scan has ended before a pipe gets its first byte', async () => {
  await numbered(2_000)
  const events: string[] = []
  const stdout = new Writable({
    write: (_chunk, _encoding, done) => {
      events.push('write')
      setImmediate(done)
    },
  })
  const store = replaceCalls(open(), { close: async () => void events.push('close') })
  const never = new AbortController().signal
  const streams = { stdin: Readable.from([]), stdout, stderr: new PassThrough() }
  const shell = { ...streams, env: {}, interrupted: never, killed: never, connect: async () => store }
  expect(await runCommandLine(['export', ...CONNECT], shell, '0.0.0')).toBe(exitCodes.fine)
  expect(events.slice(0, 2)).toEqual(['close', 'write'])
})
