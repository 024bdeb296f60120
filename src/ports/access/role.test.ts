import { describe, expect, test } from 'vitest'
import { compareBytes, utf8 } from '../../foundation/bytes.ts'
import { roleOf } from './role.ts'

function allows(role: string, key: string): 'nothing' | 'watches' | 'reads' | 'writes' {
  const found = roleOf(role).permissions.filter(
    ({ from, to }) => compareBytes(from, utf8(key)) <= 0 && compareBytes(utf8(key), to) < 0,
  )
  if (found.length === 0) return 'nothing'
  if (found.every(({ access }) => access === 'watch')) return 'watches'
  return found.some(({ access }) => access === 'write') ? 'writes' : 'reads'
}

describe('a role', () => {
  test.each([
    ['watcher:accounts/*', 'accounts\0alice', 'watches'],
    ['reader:accounts/*', 'accounts\0alice', 'reads'],
    ['reader:accounts/*', 'accounts-old\0alice', 'nothing'],
    ['writer:accounts/*', 'accounts\0alice', 'writes'],
    ['writer:accounts/eu-*', 'accounts\0eu-7', 'writes'],
    ['writer:accounts/eu-*', 'accounts\0us-7', 'nothing'],
    ['writer:accounts/서울/*', 'accounts\0서울/7', 'writes'],
    ['writer:accounts/alice', 'accounts\0alice', 'writes'],
    ['writer:accounts/alice', 'accounts\0alice2', 'nothing'],
    ['writer:*', 'zebras\0z', 'writes'],
    ['writer:*', '+topic\0orders\0', 'nothing'],
    ['writer:*', '+user\0billing', 'nothing'],
    ['publisher:orders', '+topic\0orders\x000000000000000007', 'writes'],
    ['publisher:orders', '+topic\0orders-eu\0', 'nothing'],
    ['publisher:orders', '+topic\0+orders\x000000000000000007', 'writes'],
    ['publisher:orders', '+group\0orders\0mails\0slot', 'reads'],
    ['consumer:orders', '+topic\0orders\0', 'reads'],
    ['consumer:orders', '+group\0orders\0mails\0slot', 'writes'],
    ['worker:mail', '+queue\0mail\0line\0x', 'writes'],
    ['worker:mail', '+queue\0mails\0line\0x', 'nothing'],
    ['worker:mail*', '+queue\0mails\0line\0x', 'writes'],
    ['locker:deploy', '+lock\0deploy\x007', 'writes'],
    ['locker:deploy', '+lock\0other\x007', 'reads'],
    ['writer:+saga/trip', '+saga\0trip\0state\x007', 'writes'],
    ['operator', 'accounts\0alice', 'nothing'],
  ] as const)('%s on %j: %s', (role, key, expected) => expect(allows(role, key)).toBe(expected))

  test.each([
    '',
    'reader',
    'reader:',
    'reader:accounts',
    'writer:Accounts/*',
    'writer:+user/billing',
    'writer:+keyspace/*',
    'writer:+link/*',
    'writer:+intent/*',
    'writer:+shared/*',
    'king:accounts/*',
    'operator:',
    'toString:x',
    'publisher:',
  ])('%j is none, and the error says what there is', (role) => {
    expect(() => roleOf(role)).toThrow(/there is no role .*: give reader:accounts/)
  })
})
