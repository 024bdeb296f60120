import { expect, test } from 'vitest'
import { checkNames, type Names } from './check-names.ts'
import { described } from './text/described.ts'
import { suggest } from './text/suggest.ts'

interface Options {
  readonly signal?: AbortSignal
  readonly timeoutMs?: number
  readonly ifVersion?: number
  readonly ttlMs?: number
}

const names: Names<Options> = { signal: true, timeoutMs: true, ifVersion: 'leave it out', ttlMs: true }
const check = (given: unknown) => () =>
  checkNames('the options', given as Options, names, { range: 'give from and to' })

test.for([
  ['ttl', 'ttlMs'],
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

test.for(['signals', 'version', 'key', 'retries', 'time', 'total', 'toString', '__proto__', 'constructor'])(
  '%s is accepted, because it resembles no option',
  (name) => {
    expect(check(JSON.parse(`{ ${JSON.stringify(name)}: 1 }`))).not.toThrow()
  },
)

test('a name that resembles an option is accepted if that option is given too', () => {
  expect(check({ ttl: 60, ttlMs: 60_000 })).not.toThrow()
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

test('a plural name is suggested for its singular, but not for a short prefix', () => {
  expect(suggest('operation', ['comparisons', 'operations'], { isStrict: true })).toBe('operations')
  expect(suggest('op', ['comparisons', 'operations'], { isStrict: true })).toBeUndefined()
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
