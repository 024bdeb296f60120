import { expect, test } from 'vitest'
import { errorText } from './error-text.ts'

test('the summary has the message of an error, and its name if that is specific', () => {
  const told = [
    new Error('no such card'),
    new TypeError('x is undefined'),
    'refused',
    7,
    new Error('a'.repeat(9_000)),
  ]
  expect(told.map(errorText)).toEqual([
    'no such card',
    'TypeError: x is undefined',
    'refused',
    '7',
    'a'.repeat(2_000),
  ])
})

test('the summary includes the cause if only that has the reason', () => {
  const refused = Object.assign(new AggregateError([], ''), { code: 'ECONNREFUSED' })
  expect(errorText(new TypeError('fetch failed', { cause: refused }))).toBe(
    'TypeError: fetch failed: ECONNREFUSED',
  )
  const wrapped = new Error('the card was refused: no money', { cause: new Error('no money') })
  expect(errorText(wrapped)).toBe('the card was refused: no money')
})

test('plain objects and lists of errors are summarized too', () => {
  expect(errorText({ message: 'card declined', token: 'secret' })).toBe('card declined')
  expect(errorText({ code: 42 })).toBe('an object with the code 42')
  expect(errorText({ status: 429, error: 'slow', token: 'secret' })).toBe(
    'an object with the status 429, the error "slow"',
  )
  expect(errorText(null)).toBe('null')
  expect(errorText(new AggregateError([new Error('a'), new Error('b')]))).toBe('AggregateError: a; b')
  expect(errorText(new AggregateError([new Error('503')], 'not sent'))).toBe('AggregateError: not sent: 503')
})
