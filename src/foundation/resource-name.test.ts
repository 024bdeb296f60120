import { expect, test } from 'vitest'
import { checkResourceName, escapeColons, isResourceName, unescapeColons } from './resource-name.ts'

test.for(['a', 'mails-2', 'a-', 'a'.repeat(63)])('%s is a name', (name) => {
  expect(isResourceName(name)).toBe(true)
})

test.for(['', 'Mails', '2a', '-a', 'a_b', 'a/b', 'a\n', 'a'.repeat(64), undefined, 7])(
  '%j is not a name',
  (name) => {
    expect(isResourceName(name)).toBe(false)
  },
)

test.for(['media.thumbnailGeneration', 'SendMail', 'mail:welcome', 'send_mail', 'A'.repeat(63)])(
  '%s is a name for a queue or saga, but not for a keyspace or user',
  (name) => {
    for (const kind of ['queue', 'saga']) expect(() => checkResourceName(kind, name)).not.toThrow()
    for (const kind of ['keyspace', 'user']) expect(() => checkResourceName(kind, name)).toThrow('a-z, 0-9')
  },
)

test.for(['', '.', '..', '+a', '-a', '2a', 'a/b', 'a*', 'a%3A', 'a b', 'a\0', 'a\n', 'é', 'A'.repeat(64)])(
  '%j is not a name for a queue',
  (name) => {
    expect(() => checkResourceName('queue', name)).toThrow('a-z, A-Z, 0-9, "-", "_", "." and ":"')
  },
)

test.for(['trip', 'mail:a:b', 'mail%3Aa'])(
  'the escaped form of %s has no colon, and is reversible',
  (name) => {
    expect(escapeColons(name)).not.toContain(':')
    expect(unescapeColons(escapeColons(name))).toBe(name)
  },
)

test('the error names the kind of resource and its length limit', () => {
  expect(() => checkResourceName('database', 'orders', 5)).toThrow(
    'the database is called "orders": use up to 5 of',
  )
})
