import { expect, test } from 'vitest'
import { checkResourceName, isResourceName } from './resource-name.ts'

test.for(['a', 'mails-2', 'a-', 'a'.repeat(63)])('%s is a name', (name) => {
  expect(isResourceName(name)).toBe(true)
})

test.for(['', 'Mails', '2a', '-a', 'a_b', 'a/b', 'a\n', 'a'.repeat(64), undefined, 7])(
  '%j is not a name',
  (name) => {
    expect(isResourceName(name)).toBe(false)
  },
)

test('the error names the kind of resource and its length limit', () => {
  expect(() => checkResourceName('database', 'orders', 5)).toThrow(
    'the database is called "orders": use up to 5 of',
  )
})
