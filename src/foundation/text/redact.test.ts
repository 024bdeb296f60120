import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { DureError } from '../errors.ts'
import { described } from './described.ts'
import { redactPasswords } from './redact.ts'

test.for([
  ['at postgres://app:secret@db/shop now', 'at postgres://app:***@db/shop now'],
  ['redis://:secret@cache', 'redis://:***@cache'],
  ['postgres://app@azure:p@s/s#w:d@db:5432/shop', 'postgres://app@azure:***@db:5432/shop'],
  ['postgres://app:123/x@db/shop', 'postgres://app:***@db/shop'],
  ['https://app:123#x@db/shop', 'https://app:***@db/shop'],
  [`postgres://app:${'token'.repeat(1_000)}@db`, 'postgres://app:***@db'],
  ['at postgres://app:two words@db, ask a@b.example', 'at postgres://app:***@db, ask a@b.example'],
  [
    '"postgres://app:a@b c\\"d@db": write postgres://app@db',
    '"postgres://app:***@db": write postgres://app@db',
  ],
  ['"postgres://app:secret": write postgres://app@db', '"postgres://app:***": write postgres://app@db'],
  ['at app:secret@db:5432/shop', 'at app:***@db:5432/shop'],
  ["at 'app:two words@db/shop'", "at 'app:***@db/shop'"],
  ['postgres:/app:secret@db/shop', 'postgres:/app:***@db/shop'],
  ['app:secret@tcp(db:3306)/shop', 'app:***@tcp(db:3306)/shop'],
  ['postgres://db/shop?password=secret&ssl=1', 'postgres://db/shop?password=***&ssl=1'],
  ['"host=db password=a&b;c": no', '"host=db password=***": no'],
  ["host=db password = 'two \\' words' user=app", 'host=db password = *** user=app'],
  ['Server=db;Password=two words;Port=1', 'Server=db;Password=***;Port=1'],
  ['PGPASSWORD=secret', 'PGPASSWORD=***'],
])('redacts %s', ([text, redacted]) => {
  expect(redactPasswords(text!)).toBe(redacted)
  expect(redactPasswords(redacted!)).toBe(redacted)
})

test.for([
  'postgres://app@db:5432/shop refuses: write to admin@example.com',
  'postgres://app@db: unknown host',
  'http://db:8080/users/@alice and http://[::1]:8080/a',
  'there is no key "user:alice@example.com"',
  'at run (file:///C:/app/node_modules/@hono/node-server/index.js:1:2)',
  'at run (C:\\app\\node_modules\\@hono\\node-server\\index.js:1:2)',
  'use kafka://host:port, and a password of your own',
  "the user's address a@b.example/c isn't known",
])('leaves %s alone', (text) => {
  expect(redactPasswords(text)).toBe(text)
})

test('a refused argument is redacted before it is shortened, also without a scheme', () => {
  expect(described(`postgres://app:${'x'.repeat(100)}@db`)).toBe('"postgres://app:***@db"')
  expect(described('app:secret@db')).toBe('"app:***@db"')
})

test('redaction takes linear processor time', () => {
  for (const part of [
    '://a:',
    '://a:b ',
    '://',
    '"',
    '\\"',
    " '",
    'a:',
    '@',
    'password=',
    "password='",
    ';pwd=',
    ' ',
  ]) {
    const text = part.repeat(200_000 / part.length)
    const before = process.threadCpuUsage()
    redactPasswords(`${text}@`)
    redactPasswords(`pass ${text}`)
    const { user, system } = process.threadCpuUsage(before)
    // A pattern with quadratic running time would take about a minute on this input.
    expect((user + system) / 1_000, part).toBeLessThan(5_000)
  }
})

test('the cause of a DureError is copied only if it has a password, and keeps its class and code', () => {
  const harmless = new Error('at postgres://app@db')
  expect(new DureError('invalid', 'no', { cause: harmless }).cause).toBe(harmless)

  const input = 'postgres://app:S3CRET#@db'
  const invalid = Object.assign(new TypeError('Invalid URL'), { code: 'ERR_INVALID_URL', input })
  const cause = new AggregateError([invalid, new DOMException(input, 'SyntaxError')], `at ${input}`, {
    cause: input,
  })
  const error = new DureError('invalid', `at ${input}`, { cause })
  expect(inspect(error, { depth: null })).not.toContain('S3CRET')
  const [first, second] = (error.cause as AggregateError).errors
  expect(first).toBeInstanceOf(TypeError)
  expect([first.code, second.name, invalid.input]).toEqual(['ERR_INVALID_URL', 'SyntaxError', input])
})
