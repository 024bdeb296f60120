import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { ManualClock } from '../../ports/key-value/reference/manual-clock.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { exitCodes } from '../exit-code.ts'
import { indexCommands, runCommandLine } from '../program.ts'
import { Written } from '../testing/written.ts'

// Loads every command now, so that the first test does not spend its timeout on it.
await indexCommands()

const clock = new ManualClock()
const model = new ReferenceModel(clock)
const store = new ReferenceStore(model)

function run(...args: readonly string[]): Promise<number> {
  return runInto(new Written(), new Written(), ...args)
}

function runInto(stdout: Written, stderr: Written, ...args: readonly string[]): Promise<number> {
  const never = new AbortController().signal
  return runCommandLine(
    [...args, '--connect', '127.0.0.1:7001'],
    {
      stdin: new PassThrough(),
      stdout,
      stderr,
      env: {},
      interrupted: never,
      killed: never,
      connect: async () => new ReferenceStore(model),
    },
    '0.0.0',
  )
}

test('put --ttl sets a key that expires', async () => {
  const exists = async () => (await store.get(encodeKey('default', 'session:7'))).exists
  expect(await run('put', 'session:7', 'alice', '--ttl', '30m')).toBe(exitCodes.fine)
  await clock.advance(29 * 60_000)
  expect(await exists()).toBe(true)
  await clock.advance(2 * 60_000)
  expect(await exists()).toBe(false)
  expect(await run('put', 'session:7', 'alice', '--ttl', '30')).toBe(exitCodes.usage)
  expect(await run('put', 'session:7', 'alice', '--ttl', '99999d')).toBe(exitCodes.usage)
})

test('put and list note when a value is not JSON, and still succeed', async () => {
  const said = async (...args: readonly string[]) => {
    const [stdout, stderr] = [new Written(), new Written()]
    expect(await runInto(stdout, stderr, ...args)).toBe(exitCodes.fine)
    return { out: stdout.text, messages: stderr.text }
  }
  expect((await said('put', 'words/a', '"hello"')).messages).not.toContain('JSON')
  expect((await said('put', 'words/b', 'hello')).messages).toContain('words/b holds text, not JSON')
  await store.put(encodeKey('default', 'words/c'), Uint8Array.of(0xff, 0xfe))
  expect(await said('list', 'words/a')).toEqual({ out: 'words/a\t"hello"\n', messages: '' })
  expect(await said('list', 'words/')).toEqual({
    out: 'words/a\t"hello"\nwords/b\thello\nwords/c\t<2 bytes>\n',
    messages: expect.stringMatching(/^words\/b holds text, not JSON: .*\n$/),
  })
  expect((await said('list', 'words/', '--json')).messages).toBe('')
})

test('a list of several pages has every row, and one remark', async () => {
  for (let i = 0; i < 450; i++) await store.put(encodeKey('default', `many/${i}`), utf8('text'))
  const [stdout, stderr] = [new Written(), new Written()]
  await runInto(stdout, stderr, 'list', 'many/', '--limit', '1000')
  expect(stdout.text.trim().split('\n')).toHaveLength(450)
  expect(stderr.text.trim().split('\n')).toHaveLength(1)
})

test('list of an empty keyspace names the way to another one', async () => {
  const stderr = new Written()
  await runInto(new Written(), stderr, 'list', '--keyspace', 'nobody')
  expect(stderr.text).toBe('keyspace nobody has no keys; --keyspace selects another one\n')
  await runInto(new Written(), stderr, 'list', 'x/', '--keyspace', 'nobody')
  expect(stderr.text).toContain('has no key that begins with "x/"')
})

test('get prints several keys in the given order, and exits with 1 if one is missing', async () => {
  await run('put', 'first', '1')
  await run('put', 'second', '2')
  const [stdout, stderr] = [new Written(), new Written()]
  expect(await runInto(stdout, stderr, 'get', 'second', 'first')).toBe(exitCodes.fine)
  expect(stdout.text).toBe('second\t2\nfirst\t1\n')
  const json = new Written()
  expect(await runInto(json, stderr, 'get', 'first', 'third', '--json')).toBe(exitCodes.no)
  const lines = json.text.trim().split('\n')
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { key: 'first', exists: true, value: 1 },
    { key: 'third', exists: false },
  ])
})
