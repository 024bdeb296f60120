import { describe, expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { missingRole } from './missing-role.ts'
import { type Access, allows as covers } from './permission.ts'
import { roleOf } from './role.ts'

function allows(role: string, key: string): string {
  const may = (access: Access) => roleOf(role).permissions.some((one) => covers(one, access, utf8(key)))
  if (may('write')) return 'writes'
  return (
    [may('append') && 'appends', may('read') ? 'reads' : may('watch') && 'watches']
      .filter(Boolean)
      .join(', ') || 'nothing'
  )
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
    ['writer:accounts/*', '+index\0accounts\0defs', 'writes'],
    ['reader:accounts/*', '+index\0accounts\0defs', 'reads'],
    ['writer:accounts/*', '+index\0accounts-old\0defs', 'nothing'],
    ['writer:accounts/eu-*', '+index\0accounts\0row\0eu-7', 'nothing'],
    ['watcher:accounts/*', '+index\0accounts\0defs', 'nothing'],
    ['reader:*', '+index\0zebras\0defs', 'reads'],
    ['writer:*', 'zebras\0z', 'writes'],
    ['writer:*', '+topic\0orders\0', 'nothing'],
    ['writer:*', '+user\0billing', 'nothing'],
    ['publisher:orders', '+topic\0orders\x000000000000000007', 'appends'],
    ['publisher:orders', '+topic\0orders-eu\0', 'nothing'],
    ['publisher:orders', '+topic\0+orders\x000000000000000007', 'appends'],
    ['publisher:orders', '+group\0orders\0mails\0slot', 'nothing'],
    ['consumer:orders', '+topic\0orders\0', 'reads'],
    ['consumer:orders', '+group\0orders\0mails\0slot', 'writes'],
    ['worker:mail', '+queue\0mail\0line\0x', 'writes'],
    ['worker:mail', '+queue\0mails\0line\0x', 'nothing'],
    ['worker:mail*', '+queue\0mails\0line\0x', 'writes'],
    ['locker:deploy', '+lock\0deploy\x007', 'writes'],
    ['locker:deploy', '+lock\0other\x007', 'reads'],
    ['writer:+saga/trip', '+saga\0trip\0state\x007', 'writes'],
    ['writer:+saga/trip', '+queue\0+trip:2\0job', 'writes'],
    ['writer:+saga/trip', '+queue\0+trip-2:1\0job', 'nothing'],
    ['writer:+saga/trip', '+queue\0trip\0job', 'nothing'],
    ['writer:+saga/*', '+queue\0mail\0job', 'nothing'],
    ['reader:+saga/trip*', '+queue\0+trip-2:1\0job', 'reads'],
    ['writer:+schedule/tick', '+election\0schedule/tick\0a', 'writes'],
    ['writer:+schedule/tick', '+election\0schedule/ticks\0a', 'nothing'],
    ['writer:+schedule/*', '+election\0deploy\0a', 'nothing'],
    ['writer:+stream/carts', '+topic\0carts\0', 'appends, reads'],
    ['writer:+stream/carts', '+topic\0carts-2\0', 'nothing'],
    ['reader:+stream/carts', '+group\0carts\0a', 'reads'],
    ['writer:+projection/p', 'p-v12\0a', 'writes'],
    ['writer:+projection/p', 'p-v1-v1\0a', 'nothing'],
    ['writer:+projection/p', 'p-vip\0a', 'nothing'],
    ['writer:+projection/p', 'pp-v1\0a', 'nothing'],
    ['writer:+projection/p', '+election\0projection/pp/1\0a', 'nothing'],
    ['writer:+projection/p*', 'pp-v1\0a', 'writes'],
    ['writer:+projection/*', 'accounts\0a', 'nothing'],
    ['writer:+projection/*', '+user\0a-v1', 'nothing'],
    ['writer:+outbox/*', '+topic\0orders\0', 'nothing'],
    ['writer:+outbox/*', '+outbox\0orders\0partitions', 'writes'],
    ['caller:billing', '+service\0billing\0a', 'reads'],
    ['operator', 'accounts\0alice', 'nothing'],
  ] as const)('%s on %j: %s', (role, key, expected) => expect(allows(role, key)).toBe(expected))

  test('of a projection does not cover a range that ends in another keyspace', () => {
    const [from, to] = [utf8('p-v1\0'), utf8('p-v2\x01')]
    expect(roleOf('reader:+projection/p').permissions.some((one) => covers(one, 'read', from, to))).toBe(
      false,
    )
  })

  test.each([
    ['+queue\0+trip:1\0job', 'writer:+saga/trip'],
    ['+queue\0+mail%3Awelcome:1\0job', 'writer:+saga/mail:welcome'],
    ['+queue\0Mail:a.b\0job', 'worker:Mail:a.b'],
    ['+saga\0dure-reserve\0run', 'reserver'],
    ['dure-holds\0a', 'participant'],
    ['+index\0accounts\0defs', 'writer:accounts/*'],
    ['+election\0schedule/tick\0a', 'writer:+schedule/tick'],
    ['+election\0projection/p/1\0a', 'writer:+projection/p'],
    ['+election\0dure-databases/a,b\0a', 'writer:+two-phase/*'],
    ['+election\0dure-outbox\0a', 'writer:+outbox/*'],
    ['+request\0\0k', 'writer:+request/*'],
    ['+breaker\0billing\0a', 'caller:billing'],
    ['+retention\0orders', 'publisher:orders'],
  ])('that a refusal recommends for writing %j is %s', (key, role) => {
    expect([missingRole(utf8(key), 'write'), allows(role, key)]).toEqual([role, 'writes'])
  })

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
  ])('%j is rejected, and the error lists the common roles', (role) => {
    expect(() => roleOf(role)).toThrow(/unknown role .*: use reader:accounts/)
  })
})
