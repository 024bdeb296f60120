import { expect, test } from 'vitest'
import { fromEnvironment } from './from-environment.ts'

const env = { URL: 'postgres://app:secret@db/shop', EMPTY: '' }

test('env:NAME stands for the variable, and any other text for itself', () => {
  expect(fromEnvironment('env:URL', env)).toBe(env.URL)
  expect(fromEnvironment('./env:URL', env)).toBe('./env:URL')
})

test.for(['EMPTY', 'MISSING', 'constructor'])(
  'the variable %s is refused, because it has no value',
  (name) => {
    expect(() => fromEnvironment(`env:${name}`, env)).toThrow(`${name} is empty or not set`)
  },
)

test('a variable that the shell has expanded is refused without being quoted', () => {
  expect(() => fromEnvironment(`env:${env.URL}`, env)).toThrow(/^(?!.*secret).*without \$/)
})
