import { expect, test } from 'vitest'
import { forStore } from './command-line.ts'

test('a command in the console of one of several stores names that store', () => {
  expect(forStore('npx dure put a 1', 0)).toBe('npx dure put a 1 --store 0')
  expect(forStore('dure projection list', undefined)).toBe('dure projection list')
  for (const code of ['dure.queue(name)', 'dure dashboard', '--kafka']) expect(forStore(code, 3)).toBe(code)
})
