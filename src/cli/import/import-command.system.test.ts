import { beforeEach, expect, test } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { exitCodes } from '../exit-code.ts'
import { runInProcess } from '../testing/run-in-process.ts'

let model: ReferenceModel
beforeEach(() => {
  model = new ReferenceModel()
})

const run = (args: readonly string[], stdin: string | Uint8Array = '', interrupted?: AbortSignal) =>
  runInProcess([...args, '--connect', '127.0.0.1:7001'], {
    stdin,
    store: () => new ReferenceStore(model),
    ...(interrupted !== undefined && { interrupted }),
  })
const importText = (text: string | Uint8Array, ...args: readonly string[]) =>
  run(['import', '-', '--key', '{id}', ...args], text)

/** Keys and values as `dure list` prints them. */
async function stored(): Promise<readonly string[]> {
  return (await run(['list'])).stdout.split('\n').slice(0, -1)
}

const exact = [
  '{"id":9007199254740992,"who":"ana"}',
  '{"id":9007199254740993, "who":"ben"}',
  '{"id":9007199254740994,"v":1.10,"w":1e400,"x":-0,"y":0.1000000000000000055}',
  '{"id":9007199254740995,"b":1,"a":2,"10":3,"9":4,"x":1,"x":2,"__proto__":{"a":1}}',
]
const exactRows = exact.map((json, i) => `${9007199254740992n + BigInt(i)}\t${json}`)

test.for([
  ['lines', exact.join('\n')],
  ['a list', `[${exact.join(', ')}]\n`],
] as const)('records of %s are stored as they are written', async ([_, text]) => {
  expect(await importText(text)).toMatchObject({ code: exitCodes.fine })
  expect(await stored()).toEqual(exactRows)
})

test('an export that is imported with --key restores its values, and other records stay whole', async () => {
  await run(['put', 'a', '{"n":1.10}'])
  const { stdout } = await run(['export', '-'])
  for (const template of ['{key}', 'b/{key}'])
    expect((await run(['import', '-', '--key', template], stdout)).stderr).toContain('needs no --key')
  for (const text of ['key,encoding,value\nc,text,x\n', '{"key":"d","encoding":"gzip","value":"x"}'])
    await run(['import', '-', '--key', '{key}'], text)
  expect(await stored()).toEqual([
    'a\t{"n":1.10}',
    'b/a\t{"n":1.10}',
    'c\t{"key":"c","encoding":"text","value":"x"}',
    'd\t{"key":"d","encoding":"gzip","value":"x"}',
  ])
})

test('a record that spans several lines is stored as one line', async () => {
  await importText(
    '[\r\n  {\r\n    "id": 1.10,\r\n    "b": "x  y",\r\n    "10": [\r\n      1e400\r\n    ]\r\n  }\r\n]',
  )
  expect(await stored()).toEqual(['1.10\t{"id":1.10,"b":"x  y","10":[1e400]}'])
})

test('whitespace does not count towards the size limit of a record', async () => {
  const numbers = Array.from({ length: 400_000 }, () => 1)
  expect(await importText(`{"id":"a","v":[${numbers.join(', ')}]}`)).toMatchObject({ code: exitCodes.fine })
  expect((await run(['get', 'a'])).stdout).toBe(`{"id":"a","v":[${numbers}]}`)
})

test('get, list and watch print the stored text with --json', async () => {
  const from = await new ReferenceStore(model).cursor()
  await importText(exact.join('\n'))
  const value = `"encoding":"json","value":${exact[1]}}\n`
  const printed = async (...args: readonly string[]) => (await run([...args, '--json'])).stdout
  expect(await printed('get', '9007199254740993')).toContain(value)
  expect(await printed('list', '9007199254740993')).toContain(value)
  expect(await printed('watch', '9007199254740993', '--from', from, '--limit', '1')).toContain(value)
})

const repeated = '{"id":"a","n":1}\n{"id":"b","n":2}\n{"id":"a","n":3}\n{"id":"a","n":4}\n'

test.for([
  [repeated, 'record 3 has the same key as record 1'],
  ['id,n\na,1\n\nb,2\na,3\n', 'line 5 has the same key as line 2'],
] as const)('a repeated key in %j fails the import, and replaces no record', async ([text, message]) => {
  const { code, stderr } = await importText(text)
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining(message)])
  expect(stderr).toContain('--keep-last')
  expect(await stored()).toEqual([expect.stringMatching(/^a.*1/), expect.stringMatching(/^b.*2/)])
})

test('--keep-last keeps the last record of each key, and reports both numbers', async () => {
  const { code, stderr, stdout } = await importText(repeated, '--keep-last', '--json')
  expect([code, stderr]).toEqual([
    exitCodes.fine,
    expect.stringMatching(/^imported {2}4 records .* 2 keys\n$/),
  ])
  expect(JSON.parse(stdout)).toMatchObject({ records: 4, keys: 2 })
  expect(await stored()).toEqual(['a\t{"id":"a","n":4}', 'b\t{"id":"b","n":2}'])
})

test.for(['', '\n\n', '[]'])('%j has no records, and that is a warning', async (text) => {
  const { code, stderr } = await importText(text)
  expect(code).toBe(exitCodes.fine)
  expect(stderr).toMatch(/^warning {3}stdin has no records: nothing was imported\n$/)
})

test.for([
  ['{"id":"a","price":NaN}', 'it has NaN or Infinity'],
  ['{"id":"a","price":-Infinity}', 'it has NaN or Infinity'],
  ['{"id":"NaN","tags":["x"],}', 'it has a comma before a closing bracket'],
  ['{"id":"a,}","pin":secret}', "(Unexpected token 's')"],
] as const)('%s is refused: %s', async ([text, message]) => {
  expect(await importText(text)).toMatchObject({
    code: exitCodes.usage,
    stderr: expect.stringContaining(message),
  })
})

test('the records before an invalid one are written, and importing the corrected file adds the rest', async () => {
  const lines = Array.from({ length: 110 }, (_, i) => `{"id":"r${i + 1}"}`)
  const bad = lines.with(100, '{"id":"r101",}')
  const { code, stderr } = await importText(bad.join('\n'))
  expect(code).toBe(exitCodes.usage)
  expect(stderr).toContain('record 101 is not JSON')
  expect(stderr).toContain('Written so far: 100 records. Correct this, then run the same import again')
  expect(stderr).not.toContain('outcome')
  expect(await stored()).toHaveLength(100)
  await importText(lines.join('\n'))
  expect((await run(['list', '--limit', '200'])).stdout.split('\n')).toHaveLength(111)
})

test('Ctrl-C says how much is written', async () => {
  const interrupt = new AbortController()
  interrupt.abort(new DureError('aborted', 'interrupted by SIGINT', { outcome: 'unknown' }))
  const { code, stderr } = await run(['import', '-', '--key', '{id}'], '{"id":1}', interrupt.signal)
  expect(code).toBe(exitCodes.interrupted)
  expect(stderr).toBe('interrupted by SIGINT. Nothing was written.\n')
})
