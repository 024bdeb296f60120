import { expect, test } from 'vitest'
import { checkNames, type Names, stringFilter } from './check-names.ts'
import { described } from './text/described.ts'

interface Options {
  readonly signal?: AbortSignal
  readonly timeoutMs?: number
  readonly ifVersion?: number
  readonly ttlMs?: number
  readonly prefix?: string
  readonly where?: object
}

const names: Names<Options> = {
  signal: true,
  timeoutMs: true,
  ifVersion: 'leave it out',
  ttlMs: 'number',
  prefix: stringFilter,
  where: 'object',
}
const check = (given: unknown) => () =>
  checkNames('the options', given as Options, names, { range: 'give from and to' })

test.for([
  ['ttl', 'ttlMs'],
  ['tllMs', 'ttlMs'],
  ['ttl_ms', 'ttlMs'],
  ['TTLMS', 'ttlMs'],
  ['ttlSeconds', 'ttlMs'],
  ['timeout', 'timeoutMs'],
  ['timeoutMillis', 'timeoutMs'],
  ['timoutMs', 'timeoutMs'],
  ['ifVerison', 'ifVersion'],
  ['if-version', 'ifVersion'],
  ['singal', 'signal'],
] as const)('%s is rejected as a misspelling of %s', ([name, meant]) => {
  expect(check({ [name]: 1 })).toThrow(`unknown property "${name}" in the options: did you mean "${meant}"?`)
})

test.for(['key', 'retries', 'toString', '__proto__', 'constructor'])(
  '%s resembles no option, so its error lists them',
  (name) => {
    expect(check(JSON.parse(`{ ${JSON.stringify(name)}: 1 }`))).toThrow(
      `unknown property "${name}" in the options: remove it; the accepted properties are signal, timeoutMs,`,
    )
  },
)

test('a name that resembles an option is rejected even if that option is given too', () => {
  expect(check({ ttl: 60, ttlMs: 60_000 })).toThrow('did you mean "ttlMs"?')
})

test.for([
  [{ ttlMs: '5' }, 'ttlMs is a string in the options: pass a number'],
  [{ ttlMs: null }, 'ttlMs is null in the options: pass a number'],
  [{ where: null }, 'where is null in the options: pass an object'],
  [{ prefix: 7 }, 'prefix is a number in the options: pass a string'],
  [{ prefix: undefined }, 'prefix is undefined in the options: pass a value, or omit this filter'],
] as const)('%o breaks the rule of its option', ([given, message]) => {
  expect(check(given)).toThrow(message)
})

test('undefined is rejected only for an option whose absence changes the meaning of the call', () => {
  expect(check({ signal: undefined, ttlMs: undefined, ttl: undefined })).not.toThrow()
  expect(check({ ifVersion: undefined })).toThrow('ifVersion is undefined in the options: leave it out')
})

test('a known misplaced option is rejected with advice on what to pass instead', () => {
  expect(check({ range: {} })).toThrow('unknown property "range" in the options: give from and to')
})

test.for([
  [60_000, 'the options must be an object; got 60000'],
  ['flags/', 'the options must be an object; got "flags/"'],
  [null, 'must be an object; got null'],
] as const)('%j is rejected as options', ([given, message]) => {
  expect(check(given)).toThrow(message)
})

test('the description of a value shows its type', () => {
  const values = ['5', 5, null, undefined, 5n, [1, 2], {}, new Map(), new AbortController(), () => {}]
  expect(values.map(described)).toEqual([
    '"5"',
    '5',
    'null',
    'undefined',
    '5n',
    'an array of length 2',
    'an object',
    'a Map',
    'an AbortController',
    'a function',
  ])
  expect(described('x'.repeat(1_000)).length).toBeLessThan(100)
})
