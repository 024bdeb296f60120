import { PassThrough } from 'node:stream'
import { beforeEach, expect, test } from 'vitest'
import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { exitCodes } from '../exit-code.ts'
import { indexCommands, runCommandLine } from '../program.ts'
import { Written } from '../testing/written.ts'

// Loads every command now, so that the first test does not spend its timeout on it.
await indexCommands()

let model: ReferenceModel
let store: ReferenceStore
let interrupt: AbortController

beforeEach(() => {
  model = new ReferenceModel()
  store = new ReferenceStore(model)
  interrupt = new AbortController()
})

/** Starts a command against its own model store. */
function run(...args: readonly string[]) {
  const stdout = new Written()
  const stderr = new Written()
  const exitCode = runCommandLine(
    [...args, '--connect', '127.0.0.1:7001'],
    {
      stdin: new PassThrough(),
      stdout,
      stderr,
      env: {},
      interrupted: interrupt.signal,
      killed: new AbortController().signal,
      connect: async () => new ReferenceStore(model),
    },
    '0.0.0',
  )
  const begun = () => expect.poll(() => stderr.text).toContain('watching')
  return { exitCode, begun, out: () => stdout.text, messages: () => stderr.text }
}

const put = (key: string, value: string) => store.put(encodeKey('default', key), utf8(value))

test('prints one line for each change, and exits after the requested number of changes', async () => {
  const watching = run('watch', 'flags/', '--limit', '2')
  await watching.begun()
  await put('flags/a', 'on')
  await put('other', 'x')
  await store.delete(encodeKey('default', 'flags/a'))
  expect(await watching.exitCode).toBe(exitCodes.fine)
  expect(watching.out()).toBe('put\tflags/a\ton\ndelete\tflags/a\n')
})

test('the first value that is not JSON gets a note, and the watch continues', async () => {
  const watching = run('watch', '--limit', '3')
  await watching.begun()
  await put('a', '1')
  await put('b', 'hello')
  await put('c', 'hello')
  expect(await watching.exitCode).toBe(exitCodes.fine)
  expect(watching.out()).toBe('put\ta\t1\nput\tb\thello\nput\tc\thello\n')
  expect(watching.messages().match(/\w+ holds text, not JSON/g)).toEqual(['b holds text, not JSON'])
})

test('JSON output has the cursor, and --from resumes after it', async () => {
  const cursor = await store.cursor()
  await put('a', '{"on":true}')
  await put('b', 'text')
  const both = run('watch', '--json', '--limit', '2', '--from', cursor)
  expect(await both.exitCode).toBe(exitCodes.fine)
  const lines = both
    .out()
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  expect(lines).toMatchObject([
    { kind: 'put', key: 'a', encoding: 'json', value: { on: true }, cursor: expect.any(String) },
    { kind: 'put', key: 'b', encoding: 'text', value: 'text' },
  ])
  const rest = run('watch', '--limit', '1', '--from', lines[0].cursor)
  expect(await rest.exitCode).toBe(exitCodes.fine)
  expect(rest.out()).toBe('put\tb\ttext\n')
})

test('Ctrl-C exits with code 130, and prints where to resume', async () => {
  const watching = run('watch')
  await watching.begun()
  interrupt.abort(new DureError('aborted', 'interrupted'))
  expect(await watching.exitCode).toBe(exitCodes.interrupted)
  const cursor = /--from (\S+)\n/.exec(watching.messages())![1]!
  interrupt = new AbortController()
  await put('a', '1')
  const resumed = run('watch', '--limit', '1', '--from', cursor)
  await resumed.exitCode
  expect(resumed.out()).toBe('put\ta\t1\n')
})

test('a compacted position gets advice, and an invalid cursor is a usage error', async () => {
  const cursor = await store.cursor()
  await put('a', '1')
  model.compact()
  const late = run('watch', '--from', cursor)
  expect(await late.exitCode).toBe(exitCodes.unavailable)
  expect(late.messages()).toContain('omit --from')
  const wrong = run('watch', '--from', 'nonsense')
  expect(await wrong.exitCode).toBe(exitCodes.usage)
})
