import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import { keyspaceInState } from '../../cluster/wire/testing/keyspace-in-state.ts'
import { NodeAlerts, type WatchedStatus } from './node-alerts.ts'
import { warning } from './warning-kinds.ts'

const leading = {
  node_id: 1,
  state: 'leader',
  leader_id: 1,
  unreachable: [],
  members: [],
  copies_differ: false,
} as const

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => void vi.useRealTimers())

/**
 * Sets up a node's alerting. The returned function holds the node in a given status for a number of seconds, and
 * returns the alerts that were sent.
 */
function nodeOn({ store }: Dure) {
  let status: Omit<WatchedStatus, 'applied_index'> = leading
  let nowMs = 0
  const told: string[] = []
  const alerts = new NodeAlerts(
    () => ({ applied_index: nowMs, ...status }),
    store,
    (news) => told.push(news.split(':')[0]!),
  )
  return async (seconds: number, other: Partial<WatchedStatus> = {}) => {
    status = { ...leading, ...other }
    for (let past = 0; past < seconds; past += 5) await alerts.poll((nowMs += 5_000))
    return told.splice(0)
  }
}

test('a lost majority and diverged replicas are reported once, and so is their end; an election is not', () =>
  inVirtualTime(async ({ start }) => {
    const toldIn = nodeOn(start().dure)
    const alone = { state: 'follower', leader_id: null, unreachable: [2, 3] } as const
    expect([...(await toldIn(10, alone)), ...(await toldIn(10))]).toEqual([])
    expect(await toldIn(60, alone)).toEqual(['no leader is known'])
    expect(await toldIn(60, { unreachable: [3] })).toEqual([
      'there is a leader again',
      'node 3 is unreachable',
    ])
    expect(await toldIn(5, { copies_differ: true })).toEqual([
      'node 3 is no longer missing',
      'replicas have diverged, and no majority agrees',
    ])
  }))

test('a hung disk is not reported as a lost majority', () =>
  inVirtualTime(async ({ start }) => {
    const toldIn = nodeOn(start().dure)
    expect(await toldIn(60, { state: 'follower', leader_id: null, disk_hung: true })).toEqual([
      'the disk hangs',
    ])
    expect(await toldIn(10)).toEqual(['the disk works again'])
  }))

test('the leader reports each change in the state of a keyspace once', () =>
  inVirtualTime(async ({ start }) => {
    const toldIn = nodeOn(start().dure)
    const weakened = { keyspaces: [keyspaceInState('carts', 'under-replicated')] }
    expect(await toldIn(60, { ...weakened, state: 'follower' })).toEqual([])
    expect(await toldIn(60, weakened)).toEqual(['keyspace carts is under-replicated'])
    const progressed = keyspaceInState('carts', 'under-replicated', { warning: 'another count' })
    expect(await toldIn(60, { keyspaces: [progressed] })).toEqual([])
    expect(await toldIn(60, { keyspaces: [keyspaceInState('carts', 'unavailable')] })).toEqual([
      'keyspace carts is unavailable',
    ])
    expect(await toldIn(60, weakened)).toEqual(['keyspace carts is no longer unavailable'])
    expect(await toldIn(60)).toEqual(['keyspace carts is no longer under-replicated'])
  }))

test('a hung node is reported although its connection is open', () =>
  inVirtualTime(async ({ start }) => {
    const member = { node_id: 3, role: 'voter', peer_address: '', http_address: '', match_index: 0 } as const
    expect(
      await nodeOn(start().dure)(60, { members: [{ ...member, zone: null, down: true, dead: true }] }),
    ).toEqual(['node 3 is unreachable', 'node 3 was declared dead'])
  }))

test('only the leader reports dead letters, each time there are more', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const toldIn = nodeOn(dure)
    const mails = dure.queue<string>('mails')
    await using _worker = await mails.work(() => Promise.reject(new Error('no such box')), { attempts: 1 })
    for (const to of ['alice', 'bob']) {
      await mails.add(to)
      await sleep(1_000)
      expect(await toldIn(10, { state: 'follower' })).toEqual([])
      expect(await toldIn(20)).toEqual(['queue mails has dead letters'])
    }
  }))

test('the leader counts many queues with a few reads, and reads nothing while the log stands still', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    for (let queue = 0; queue < 50; queue++) await dure.queue(`queue-${queue}`).add('a job')
    const range = vi.spyOn(dure.store, 'range')
    const toldIn = nodeOn(dure)
    await toldIn(5, { applied_index: 7 })
    expect(range.mock.calls.length).toBeLessThan(5)
    range.mockClear()
    await toldIn(60, { applied_index: 7 })
    expect(range).not.toHaveBeenCalled()
  }))

test('dead letters that a failed count has missed are reported later, although the log does not advance', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const mails = dure.queue<string>('mails')
    await using _worker = await mails.work(() => Promise.reject(new Error('no such box')), { attempts: 1 })
    await mails.add('alice')
    await sleep(1_000)
    const range = vi.spyOn(dure.store, 'range').mockImplementation(() => {
      throw new Error('the read took too long')
    })
    const toldIn = nodeOn(dure)
    expect(await toldIn(5, { applied_index: 7 })).toEqual([])
    range.mockRestore()
    expect(await toldIn(300, { applied_index: 7 })).toEqual(['queue mails has dead letters'])
  }))

test('after a slow count the next one waits, and other alerts do not', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const read = dure.store.range.bind(dure.store)
    const range = vi.spyOn(dure.store, 'range').mockImplementationOnce((...asked) => {
      vi.advanceTimersByTime(300)
      return read(...asked)
    })
    const toldIn = nodeOn(dure)
    await toldIn(5)
    range.mockClear()
    expect(await toldIn(25, { unreachable: [3] })).toEqual(['node 3 is unreachable'])
    expect(range).not.toHaveBeenCalled()
    await toldIn(5)
    expect(range).toHaveBeenCalled()
  }))

test('a node reports partitions without a leader only if no other alert covers them', () =>
  inVirtualTime(async ({ start }) => {
    const partitions = { total: 1, kept: [1], led: [], without_leader: [1] }
    const keyspaces = [keyspaceInState('visits', 'unavailable', { kind: 'split' })]
    const toldIn = nodeOn(start().dure)
    expect(await toldIn(60, { state: 'follower', partitions, keyspaces })).toEqual([])
    expect(await toldIn(60, { state: 'follower', partitions })).toEqual([
      'partitions have lost their majority',
    ])
  }))

test('a warning is sent once, and a disk that gets fuller is not reported as recovered', () =>
  inVirtualTime(async ({ start }) => {
    const toldIn = nodeOn(start().dure)
    const disk = (kind: 'disk-filling' | 'disk-full', mebibytes: number) =>
      ({ state: 'follower', warnings: [warning(kind, { node: 1, value: mebibytes << 20 })] }) as const
    expect(await toldIn(10, disk('disk-filling', 400))).toEqual(['the disk of node 1 has only 400 MiB free'])
    expect(await toldIn(10, disk('disk-filling', 300))).toEqual([])
    expect(await toldIn(10, disk('disk-full', 90))).toEqual([
      'the disk of node 1 is nearly full, with 90 MiB free',
    ])
    expect(await toldIn(10, disk('disk-filling', 300))).toEqual([
      'the disk of node 1 is no longer nearly full',
    ])
    expect(await toldIn(10)).toEqual(['the disk of node 1 has enough free space again'])
  }))

test('only the leader sends a warning about the cluster, and its end is not guessed by a former leader', () =>
  inVirtualTime(async ({ start }) => {
    const toldIn = nodeOn(start().dure)
    const warnings = [warning('backup-old', { value: 3 * 86_400 })]
    expect(await toldIn(10, { state: 'follower', warnings })).toEqual([])
    expect(await toldIn(10, { warnings })).toEqual(['the last backup is 3 days old'])
    expect(await toldIn(10, { state: 'follower' })).toEqual([])
    expect(await toldIn(10, { warnings })).toEqual(['the last backup is 3 days old'])
    expect(await toldIn(10)).toEqual(['there is a recent backup again'])
  }))

test('a follower sends the warning of frequent elections, because there may be no leader', () =>
  inVirtualTime(async ({ start }) => {
    const warnings = [warning('frequent-elections', { value: 5 })]
    expect(await nodeOn(start().dure)(10, { state: 'follower', warnings })).toEqual([
      'the cluster held at least 5 elections in 10 minutes',
    ])
  }))
