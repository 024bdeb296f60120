import { describe, expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import type { Caller } from '../../../foundation/caller.ts'
import { groupId, type LeaseId, leaseId, nodeId, type SessionId, sessionId } from '../../../foundation/ids.ts'
import { encodeUser, type UserLimits, userKey } from '../../../ports/access/user.ts'
import type { FencingToken } from '../../../ports/key-value/lease.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { characters } from '../../../protocols/partitions/split-rule.ts'
import type { Table } from '../../storage/table/table.ts'
import { decodeCommand, encodeCommand } from '../../wire/command/codec.ts'
import type {
  Command,
  CommandOperation,
  CommandResult,
  KeepLeasesCommand,
} from '../../wire/command/command.ts'
import type { Request } from '../../wire/envelope/envelope.ts'
import { Users } from '../state-machine/catalog/users.ts'
import { claim, source } from '../state-machine/testing/machine.ts'
import { Authorizer } from './authorizer.ts'

const users = new Users()
const known = (name: string, ...roles: readonly string[]) => {
  users.changed(userKey(name), encodeUser({ fingerprint: `of ${name}`, roles, createdMs: 0 }))
  return { name, fingerprint: `of ${name}` }
}
const limited = (name: string, limits: UserLimits) => {
  const user = { fingerprint: `of ${name}`, roles: ['reader:accounts/*'], createdMs: 0, ...limits }
  users.changed(userKey(name), encodeUser(user))
  return { name, fingerprint: user.fingerprint }
}
const PARTITION = groupId(3)
const keysOfLeases = new Map([[7, ['accounts\0alice']]])
let nowMs = 0
const authorizer = new Authorizer({
  users,
  keysOf: (lease) => (keysOfLeases.get(lease) ?? []).map(utf8),
  sessionsUpTo: (group) => (group === PARTITION ? Number.POSITIVE_INFINITY : 100),
  appliedIndex: () => 100,
  rowIn: () => undefined,
  nowMs: () => nowMs,
})
const admit = (caller: Caller, request: Request, group = groupId(0)) =>
  authorizer.admit(caller, request, group)
const refusalOf = (caller: Caller, request: Request) => authorizer.refusalOf(caller, request, groupId(0))

const callers = {
  stranger: { name: 'nobody', fingerprint: 'made up' },
  watcher: known('watcher', 'watcher:accounts/*'),
  reader: known('reader', 'reader:accounts/*'),
  writer: known('writer', 'writer:accounts/*'),
  elsewhere: known('elsewhere', 'writer:other/*'),
  operator: known('operator', 'operator'),
  administrator: known('administrator', 'administrator'),
}
type Name = keyof typeof callers

const key = utf8('accounts\0alice')
const all = { from: utf8('accounts\0'), to: utf8('accounts\x01') }
const command = (command: Command): Request => ({ kind: 'command', command: encodeCommand(command) })
const commit = (operations: readonly CommandOperation[]): Request =>
  command({
    kind: 'commit',
    logTimeMs: 0,
    session: sessionId(1),
    sequence: 1,
    lowWater: 1,
    idempotencyKey: '',
    comparisons: [{ key, version: absent }],
    operations,
  })
const member = { node: nodeId(4), peerAddress: '', httpAddress: '', force: false }
const resolveRequest = {
  kind: 'free',
  group: 1,
  key: 'accounts\0alice',
  writer: { id: 'a', home: 2, startedMs: 0 },
}
const keyspace = { kind: 'keyspace', name: 'accounts', key: 'alice', changes: '' } as const
type CommandRequest = Extract<Request, { kind: 'command' }>
const replacing = (replaces: string): Request => ({
  ...(commit([{ kind: 'delete', key }]) as CommandRequest),
  requirements: { after: 0, replaces },
})
const place = { index: 1, ordinal: 0, history: 1 } as never

const everybody: readonly Name[] = ['watcher', 'reader', 'writer', 'elsewhere', 'operator', 'administrator']
const readers: readonly Name[] = ['reader', 'writer', 'administrator']
const writers: readonly Name[] = ['writer', 'administrator']
const operators: readonly Name[] = ['operator', 'administrator']

const moment = { from: characters(all.from), to: characters(all.to!), reader: 1, pauseMs: 9 }
const aboutPartitions = (action: 'resolve' | 'snapshot', asked: object, name = ''): Request => ({
  ...keyspace,
  action,
  name,
  changes: JSON.stringify(asked),
})

const removal = (changes: string): Request => ({
  ...keyspace,
  action: 'repair',
  name: '+removal',
  key: 'accounts',
  changes,
})

type Case = readonly [about: string, request: Request, served: readonly Name[]]

const asks: Readonly<Record<Extract<Request, { kind: 'keyspace' }>['action'], readonly Case[]>> = {
  where: [['where', { ...keyspace, action: 'where' }, readers]],
  update: [['update', { ...keyspace, action: 'update' }, writers]],
  repair: [
    ['repair', { ...keyspace, action: 'repair' }, operators],
    ['check a removal', removal('check 0'), writers],
    ['clear', removal('clear 7'), writers],
    ['delete', removal('delete 7'), ['administrator']],
  ],
  distribution: [
    ['distribution', { ...keyspace, action: 'distribution' }, operators],
    [
      'survey the replicas for a recovery',
      { ...keyspace, action: 'distribution', name: '+survey' },
      operators,
    ],
    ['ask for a latency report', { ...keyspace, action: 'distribution', name: '+latency' }, operators],
  ],
  resolve: [
    ['resolve', aboutPartitions('resolve', resolveRequest), writers],
    ['settle by name', aboutPartitions('resolve', resolveRequest, 'accounts'), ['administrator']],
  ],
  snapshot: [
    ['snapshot', aboutPartitions('snapshot', moment), readers],
    ['moment by name', aboutPartitions('snapshot', moment, 'accounts'), ['administrator']],
    ['moment of an empty range', aboutPartitions('snapshot', { ...moment, to: '' }), readers],
  ],
}

/** Each kind of request, and the users who may send it. */
const requests: Readonly<Record<Request['kind'], readonly Case[]>> = {
  get: [
    [
      'the result of one user',
      { kind: 'get', key: utf8('+once-of\0writer\0pay-7'), consistency: 'strong' },
      writers,
    ],
    [
      'the result of a transaction',
      { kind: 'get', key: utf8('+once\0pay-7'), consistency: 'strong' },
      ['writer', 'elsewhere', 'administrator'],
    ],
    ['', { kind: 'get', key, consistency: 'strong' }, readers],
    [
      'in a session',
      { kind: 'get', key, consistency: 'own', requirements: { isCausal: true, after: 7, read: 2 } },
      readers,
    ],
  ],
  'get-each': [
    ['', { kind: 'get-each', keys: [key], consistency: 'own' }, readers],
    [
      'with a foreign key',
      { kind: 'get-each', keys: [key, utf8('secret\0a')], consistency: 'own' },
      ['administrator'],
    ],
  ],
  probe: [['', { kind: 'probe' }, everybody]],
  'get-many': [['', { kind: 'get-many', keys: [key], consistency: 'strong', snapshot: 0 }, readers]],
  range: [
    ['of a keyspace', { kind: 'range', ...all, limit: 9, consistency: 'strong', snapshot: 0 }, readers],
    [
      'with a search',
      { kind: 'range', ...all, limit: 9, consistency: 'strong', snapshot: 0, search: '{"count":1}' },
      readers,
    ],
    [
      'to the end of all',
      { kind: 'range', from: all.from, to: undefined, limit: 9, consistency: 'strong', snapshot: 0 },
      ['administrator'],
    ],
  ],
  'end-range': [['', { kind: 'end-range', snapshot: 1 }, everybody]],
  cursor: [['', { kind: 'cursor' }, everybody]],
  watch: [['', { kind: 'watch', ...all, after: place, windowBytes: 1 }, ['watcher', ...readers]]],
  status: [['', { kind: 'status' }, everybody]],
  member: [['', { kind: 'member', change: 'remove', ...member }, operators]],
  'checksum-report': [
    ['', { kind: 'checksum-report', node: nodeId(1), index: 1 as never, sum: 1 }, ['administrator']],
  ],
  replica: [
    [
      '',
      { kind: 'replica', action: 'read', rows: [], ...all, isReverse: false, limit: 1 },
      ['administrator'],
    ],
  ],
  backup: [['', { kind: 'backup', action: 'open', snapshot: 0 }, ['administrator']]],
  keyspace: Object.values(asks).flat(),
  command: [['that replaces siblings', replacing('1.a:1'), writers]],
}

const inSession = { session: sessionId(1), sequence: 1, lowWater: 1 }
const claiming = (one: ReturnType<typeof source>, compared = key): Request =>
  command(
    claim({
      ...inSession,
      selections: [{ sources: [one], limit: 1 }],
      comparisons: [{ key: compared, version: absent }],
    }),
  )
const ownSource = source('accounts\0wait/', 'accounts\0run/')
/** Each kind of log command, and the users who may send it. */
const commands: Readonly<Record<Command['kind'] | CommandOperation['kind'], readonly Case[]>> = {
  commit: [
    ['of a user', commit([{ kind: 'put', key: userKey('reader'), value: utf8('{}') }]), ['administrator']],
    [
      'of a partition map, as in a recovery',
      commit([{ kind: 'put', key: utf8('+partitions\0accounts'), value: utf8('{}') }]),
      ['administrator'],
    ],
  ],
  claim: [
    ['within a keyspace', claiming(ownSource), writers],
    ['from another keyspace', claiming(source('other\0', 'accounts\0')), ['administrator']],
    ['into another keyspace', claiming(source('accounts\0', 'other\0')), ['administrator']],
    ['comparing a key of another keyspace', claiming(ownSource, utf8('other\0a')), ['administrator']],
    ['into the rows of sessions', claiming(source('accounts\0', '+session\0a')), ['administrator']],
    ['into a range without an end', claiming({ ...ownSource, into: Uint8Array.of(0xff) }), ['administrator']],
  ],
  put: [['', commit([{ kind: 'put', key, value: utf8('1') }]), writers]],
  delete: [['', commit([{ kind: 'delete', key }]), writers]],
  append: [
    ['', commit([{ kind: 'append', key, value: utf8('1'), count: 1 }]), writers],
    [
      'beyond the keyspace',
      commit([{ kind: 'append', key: utf8('accounts'), value: utf8('1'), count: 1 }]),
      ['administrator'],
    ],
  ],
  'open-session': [['', command({ kind: 'open-session', logTimeMs: 0 }), everybody]],
  'end-session': [['', command({ kind: 'end-session', logTimeMs: 0, session: sessionId(1) }), everybody]],
  'grant-lease': [
    ['', command({ kind: 'grant-lease', logTimeMs: 0, ...inSession, ttlMs: 1_000 }), everybody],
  ],
  'keep-leases': [['', command({ kind: 'keep-leases', logTimeMs: 0, leases: [leaseId(7)] }), everybody]],
  'end-lease': [['', command({ kind: 'end-lease', logTimeMs: 0, lease: leaseId(7) }), everybody]],
  'advance-time': [['', command({ kind: 'advance-time', logTimeMs: 0 }), ['administrator']]],
  'raise-protocol': [['', command({ kind: 'raise-protocol', logTimeMs: 0, version: 9 }), ['administrator']]],
  'found-cluster': [
    ['', command({ kind: 'found-cluster', logTimeMs: 0, version: 14, format: 9 }), ['administrator']],
  ],
  'set-format': [
    ['', command({ kind: 'set-format', logTimeMs: 0, format: 9, isMigrating: true }), ['administrator']],
  ],
  'set-wall-clock': [['', command({ kind: 'set-wall-clock', logTimeMs: 0, wallMs: 1 }), ['administrator']]],
  'compare-copies': [
    ['', command({ kind: 'compare-copies', logTimeMs: 0, from: key, bytesMax: 1 }), ['administrator']],
  ],
}

describe('the authorizer', () => {
  test.each(
    Object.entries({ ...requests, ...commands }).flatMap(([kind, cases]) =>
      cases.map(([about, request, served]) => [`${kind} ${about}`, request, served] as const),
    ),
  )('allows a request to %s only for the users that have the permission', (_, request, served) => {
    const found = Object.keys(callers).filter(
      (name) => refusalOf(callers[name as Name], request) === undefined,
    )
    expect(found).toEqual(served)
  })

  test('a session and a lease are visible only to the user that opened them', () => {
    const { writer, elsewhere, reader } = callers
    const told = (caller: Caller, result: CommandResult) => {
      const answer = authorizer.mapResponse(caller, { status: 'command', result })
      return answer.status === 'command' ? answer.result : undefined
    }
    const leaseOf = (caller: Caller) => {
      const granted = { kind: 'lease-granted', lease: leaseId(7), token: 7 as FencingToken } as const
      return (told(caller, granted) as typeof granted).lease
    }
    const keep = (lease: LeaseId) => command({ kind: 'keep-leases', logTimeMs: 0, leases: [lease] })
    expect(admit(writer, keep(leaseOf(writer)))).toEqual(keep(leaseId(7)))
    for (const guessed of [leaseId(7), leaseOf(writer)]) {
      const lease = decodeCommand((admit(elsewhere, keep(guessed)) as CommandRequest).command)
      expect((lease as KeepLeasesCommand).leases[0]).toBeGreaterThan(1e9)
    }
    // The reader owns this lease, but an administrator has attached a key to it that the reader may not write.
    expect(refusalOf(reader, keep(leaseOf(reader)))?.code).toBe('forbidden')

    const opened = told(writer, { kind: 'session-opened', session: sessionId(9) })
    const { session } = opened as { session: SessionId }
    const grant = (session: SessionId) =>
      command({ kind: 'grant-lease', logTimeMs: 0, ...inSession, session, ttlMs: 1_000 })
    expect(admit(writer, grant(session))).toEqual(grant(sessionId(9)))
    const expired = { status: 'command', result: { kind: 'session-expired' } }
    expect(admit(elsewhere, grant(session))).toEqual(expired)
    expect(admit(elsewhere, grant(sessionId(9)))).toEqual(expired)

    // A session id is a log index, and a partition's log can be far ahead of the system group's. So this very high id
    // is accepted for a partition, but not for the system group.
    const late = told(writer, { kind: 'session-opened', session: sessionId(1e9) }) as typeof opened
    const asked = grant((late as { session: SessionId }).session)
    expect(admit(writer, asked, PARTITION)).toEqual(grant(sessionId(1e9)))
    expect(admit(writer, asked)).toEqual(expired)
  })

  test('a lagging node trusts the node that admitted a forwarded request of a user that it does not know yet', () => {
    const refusal = (admittedAt: number) =>
      authorizer.refusalOfForwarded({ name: 'new', admittedAt }, { kind: 'cursor' })
    expect([refusal(101), refusal(99)?.code]).toEqual([undefined, 'forbidden'])
  })

  test('names the user, the request and the remedy in a refusal', () => {
    expect(refusalOf(callers.elsewhere, { kind: 'get', key, consistency: 'strong' })).toMatchObject({
      code: 'forbidden',
      message: expect.stringContaining('elsewhere may not read "accounts/alice": an administrator can'),
    })
  })

  test.each([
    'accounts\0alice',
    '+topic\0orders\0x',
    '+group\0orders\0x',
    '+queue\0mail\0x',
    '+lock\0bill/7\0x',
  ])('names a role that allows writing %j', (row) => {
    const request = commit([{ kind: 'delete', key: utf8(row) }])
    const role = /--role "?([^",]+)/.exec(refusalOf(callers.reader, request)!.message)![1]!
    expect(refusalOf(known('helped', 'reader:accounts/*', role), request)).toBeUndefined()
  })

  test('a user over the rate limit learns when to retry', () => {
    const fast = limited('fast', { requestsPerSecond: 10 })
    const action = () => refusalOf(fast, { kind: 'get', key, consistency: 'strong' })
    // The limit of 10 requests per second allows a burst of 10, and then one request every 100 ms.
    expect(Array.from({ length: 10 }, action)).toEqual(new Array(10).fill(undefined))
    expect(action()).toMatchObject({ code: 'overloaded', retryable: true, retryAfterMs: 100 })
    nowMs += 100
    expect([action(), action()?.code]).toEqual([undefined, 'overloaded'])
    expect(refusalOf(callers.reader, { kind: 'status' })).toBeUndefined()
  })

  test('a user over the byte limit is refused until the allowance returns, but can still renew leases', () => {
    const limits = { bytesPerSecond: 100 }
    const caller = limited('heavy', limits)
    const action = () => refusalOf(caller, { kind: 'get', key, consistency: 'strong' })
    expect(action()).toBeUndefined()
    // A single response can exceed the per-second byte limit. Later requests are then refused for a while.
    authorizer.countBytes(caller, 200 - key.length)
    expect(action()).toMatchObject({
      code: 'overloaded',
      message: expect.stringContaining('100 bytes per second'),
    })
    // Lease renewals are exempt from the byte limit. Otherwise a throttled user would lose its locks.
    const keeping = command({ kind: 'keep-leases', logTimeMs: 0, leases: [leaseId(8)] })
    expect(refusalOf(caller, keeping)).toBeUndefined()
    nowMs += authorizer.waitMs(caller)
    expect([authorizer.waitMs(caller), action()]).toEqual([0, undefined])
  })

  test('the connections and watches of a user are limited', () => {
    const caller = limited('wide', { watches: 2, connections: 1 })
    let watches = 0
    const connection = { isConnection: true, watches: () => watches, end: () => {} }
    expect(authorizer.hold(caller, 'one', connection)).toBeUndefined()
    expect(authorizer.hold(caller, 'two', connection)).toMatchObject({ code: 'overloaded', retryable: true })
    const watch = () => refusalOf(caller, { kind: 'watch', ...all, after: place, windowBytes: 1 })
    watches = 1
    expect(watch()).toBeUndefined()
    watches = 2
    expect(watch()?.message).toContain('wide may have 2 watches open at each node')
    authorizer.release(caller, 'one')
    expect(authorizer.hold(caller, 'two', connection)).toBeUndefined()
    expect(authorizer.statistics.find(({ name }) => name === 'wide')).toMatchObject({
      connections: 1,
      refused: 2,
    })
  })

  test('a change to a user takes effect at once, and closes the connections of that user', () => {
    const caller = known('leaver', 'reader:accounts/*')
    let ended = 0
    authorizer.hold(caller, 'connection', { isConnection: true, watches: () => 0, end: () => ended++ })
    const request: Request = { kind: 'get', key, consistency: 'strong' }
    expect(refusalOf(caller, request)).toBeUndefined()
    users.changed(userKey('leaver'), undefined)
    expect([ended, refusalOf(caller, request)?.message]).toEqual([
      1,
      expect.stringContaining('the token of leaver is unknown or no longer valid'),
    ])
  })

  test('a user that is missing from a loaded snapshot is reported as changed', () => {
    const behind = new Users()
    behind.changed(userKey('leaver'), encodeUser({ fingerprint: 'old', roles: [], createdMs: 0 }))
    const changed: string[] = []
    behind.onChange = (name) => changed.push(name)
    behind.load({ scan: () => [] } as unknown as Table)
    expect(changed).toEqual(['leaver'])
  })

  test('the causal context of a write counts toward the bytes of its user', () => {
    admit(known('merger', 'writer:accounts/*'), replacing('1.a:1,'.repeat(1_000)))
    expect(authorizer.statistics.find(({ name }) => name === 'merger')!.bytes).toBeGreaterThan(6_000)
  })

  test.each([2, 2_000])(
    'a split of a keyspace is recorded in the audit log, with values of %i bytes',
    (length) => {
      const notes: string[] = []
      authorizer.audit = (who, what) => notes.push(`${who}: ${what}`)
      const put = (row: string) => ({ kind: 'put', key: utf8(row), value: new Uint8Array(length) }) as const
      authorizer.auditAdministrator(commit([put('+topic\0orders'), put('+partitions\0orders')]))
      expect(notes).toEqual(['an administrator: write "+partitions/orders"'])
    },
  )
})
