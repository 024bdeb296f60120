import { describe, expect, test } from 'vitest'
import type { KeyspaceAccess } from '../../../cluster/wire/keyspace-access.ts'
import type { KeyShare } from '../../../cluster/wire/node-status.ts'
import { keyspaceInState } from '../../../cluster/wire/testing/keyspace-in-state.ts'
import type { DashboardState, ProcessStateChange } from '../../../server/observer/dashboard-state.ts'
import type { StateChange } from '../../../server/timeline/timeline-json.ts'
import { commandLine } from './command-line.ts'
import { conditionOf, conditionSince, reach, whyMinorityStopped, withHealth } from './condition.ts'
import { applyState, KEPT_MS, momentOf, momentsOf, type NodeHistory } from './histories.ts'
import { en } from './messages/en.ts'
import { ko } from './messages/ko.ts'
import { outageOf } from './partitions.ts'
import { ringLayout, splitByLine } from './ring-layout.ts'

const VOTERS = [1, 2, 3, 4, 5]

type Change = readonly [
  atMs: number,
  state: StateChange['state'],
  leader: number | null,
  unreachable?: number[],
]

function history(
  node: number,
  states: readonly Change[],
  lives: readonly ProcessStateChange[] = [],
): NodeHistory {
  return {
    node,
    http: '',
    status: null,
    elections: [],
    seconds: [],
    blocks: [],
    lives: [{ at_ms: 0, life: 'running' }, ...lives],
    states: states.map(([at_ms, state, leader_id, unreachable = []], term) => {
      return { at_ms, state, leader_id, unreachable, term, voted_for: null }
    }),
  }
}

const at = (histories: readonly NodeHistory[], ms: number) =>
  conditionOf(
    histories.map((each) => momentOf(each, ms)),
    VOTERS,
    en,
  )

/** Node histories in which a network partition at 1 s separates the leader (node 1) and node 2 from the majority. */
const cut = [
  history(1, [
    [0, 'leader', 1],
    [1_000, 'leader', 1, [3, 4, 5]],
    [2_000, 'follower', null, [3, 4, 5]],
  ]),
  history(2, [
    [0, 'follower', 1],
    [1_000, 'follower', 1, [3, 4, 5]],
    [2_100, 'follower', null, [3, 4, 5]],
  ]),
  history(3, [
    [0, 'follower', 1],
    [1_000, 'follower', null, [1, 2]],
    [1_500, 'leader', 3, [1, 2]],
  ]),
  ...[4, 5].map((node) =>
    history(node, [
      [0, 'follower', 1],
      [1_000, 'follower', null, [1, 2]],
      [1_510, 'follower', 3, [1, 2]],
    ]),
  ),
]

describe('the cluster at a moment', () => {
  test('all are healthy, then an election, then the majority continues', () => {
    expect([500, 1_200, 3_000].map((ms) => [at(cut, ms).level, at(cut, ms).headline])).toEqual([
      ['well', 'All 5 nodes are healthy'],
      ['electing', 'The nodes are electing a leader'],
      ['going-on', 'Nodes 1 and 2 are cut off'],
    ])
    expect(at(cut, 3_000)).toMatchObject({
      leader: 3,
      groups: [
        [3, 4, 5],
        [1, 2],
      ],
      needed: 3,
    })
    expect(conditionSince(cut, VOTERS, 3_000)).toBe(1_500)
  })

  test('both sides of a cut miss each other', () => {
    const [first, second, third] = cut.map((each) => momentOf(each, 3_000))
    expect([reach(first!, second!), reach(first!, third!), reach(third!, first!)]).toEqual([
      true,
      false,
      false,
    ])
  })

  test('a node that came later is not missed before', () => {
    const joined = {
      ...history(6, [[5_000, 'follower', 1]]),
      lives: [{ at_ms: 5_000, life: 'running' as const }],
    }
    const all = [...cut, joined]
    expect(conditionOf(momentsOf(all, 500), [...VOTERS, 6], en)).toMatchObject({
      headline: 'All 5 nodes are healthy',
      needed: 3,
    })
    expect(momentsOf(all, 5_000)).toHaveLength(6)
  })

  test('the sentence says who stepped down and why', () => {
    expect(whyMinorityStopped(cut, at(cut, 500), 500, en)).toBeUndefined()
    expect(whyMinorityStopped(cut, at(cut, 3_000), 3_000, en)).toBe(
      'Node 1 stepped down because it reaches only 2 of 5 nodes: a leader needs 3, so that two can never accept different writes.',
    )
  })

  test('a node that is gone is never well, whatever it said last', () => {
    const silent = cut.map((each) =>
      each.node === 3 ? { ...each, lives: [{ at_ms: 600, life: 'silent' as const }] } : each,
    )
    expect(at(silent, 700).headline).toBe('Node 3 does not answer')
    const dead = cut.map((each) =>
      each.node > 2 ? { ...each, lives: [{ at_ms: 600, life: 'dead' as const }] } : each,
    )
    expect(at(dead, 700)).toMatchObject({
      level: 'stopped',
      headline: 'The cluster has no majority',
      meaning:
        '2 of 5 nodes reach each other, and 3 are needed. Nodes 3, 4 and 5 are stopped. Ordinary keyspaces, jobs, topics and sagas cannot be written.',
    })
  })
})

describe('partitions whose copies are all on stopped nodes', () => {
  const keeping = (each: NodeHistory, kept: number[]): NodeHistory => {
    const partitions = { total: 4, kept, led: kept, without_leader: [] }
    return { ...each, status: { log_bytes: 0, version: '', last_index: 0, partitions } }
  }
  const leader = keeping(history(1, [[0, 'leader', 1]]), [1])
  const follower = history(2, [[0, 'follower', 1]])
  const all = [leader, keeping(follower, [2]), keeping(history(3, [], [{ at_ms: 5, life: 'dead' }]), [3, 4])]

  test('are counted, and the page does not say that all reads and writes are served', () => {
    const told = (words: typeof en) => conditionOf(momentsOf(all, 10), [1, 2, 3], words, outageOf(all, 10))
    expect(told(en).meaning).toBe(
      '2 partitions are on no node that answers: their keys cannot be read or written. The other 2 nodes serve the remaining keys. Node 1 leads in term 0.',
    )
    expect(told(ko).meaning).toMatch(/^파티션 2개는/)
  })

  test('are not guessed while all nodes run, or while a running node reports nothing', () => {
    const splitting = [leader, keeping(follower, [2])]
    expect([splitting, all.with(1, follower)].map((nodes) => outageOf(nodes, 10).absent)).toEqual([0, 0])
  })
})

describe('partitions without a leader', () => {
  const many = Array.from({ length: 44 }, (_, i) => 2 * i + 1)
  const told = (ms: number, unled: readonly number[] | 'unknown', words = en) =>
    conditionOf(momentsOf(cut, ms), VOTERS, words, unled === 'unknown' ? unled : { unled, absent: 0 })

  test('are those that a running node misses and no running node leads', () => {
    const reporting = (each: NodeHistory, led: number[], without_leader: number[]): NodeHistory => {
      const partitions = { total: 12, kept: [2, 3, 10], led, without_leader }
      return { ...each, status: { log_bytes: 0, version: '', last_index: 0, partitions } }
    }
    const all = [
      reporting(history(1, []), [], [10, 3, 2]),
      reporting(history(2, []), [3], [2]),
      reporting(history(3, [], [{ at_ms: 5, life: 'dead' }]), [2], []),
    ]
    expect(outageOf(all, 10).unled).toEqual([2, 10])
  })

  test('are counted, and the page does not say that all reads and writes are served', () => {
    expect([en, ko].map((words) => told(3_000, many, words).meaning)).toEqual([
      '44 partitions have no leader (1, 3, 5, 7, 9, …): their keys allow only eventual reads. The other 3 nodes serve the remaining keys. Node 3 leads in term 2.',
      '파티션 44개(1, 3, 5, 7, 9번 등)에 리더가 없습니다. 그 안의 키에는 최종 일관성 읽기만 가능합니다. 그 밖의 키는 나머지 노드 3개가 처리합니다. 3번 노드가 리더입니다(임기 2).',
    ])
    expect(told(3_000, [4, 7]).meaning).toMatch(/^Partitions 4 and 7 have no leader/)
    expect(told(3_000, []).meaning).toBe('The other 3 serve reads and writes. Node 3 leads in term 2.')
  })

  test('are named in an election too, and a cluster that has them is not shown as well', () => {
    expect(told(1_200, many).meaning).toContain('44 partitions')
    expect([told(500, many).level, told(500, 'unknown').level]).toEqual(['going-on', 'well'])
  })

  test('are not known for a past moment, so the page promises nothing about them', () => {
    expect(told(3_000, 'unknown').meaning).toBe('The other 3 have a majority. Node 3 leads in term 2.')
  })
})

test('news are added once, and what a moment began in is kept', () => {
  const news = (now_ms: number, at_ms: number): DashboardState => ({
    now_ms,
    began_ms: 0,
    round: 1,
    cluster_id: 'a',
    voters: [1],
    commands: null,
    nodes: [history(1, [[at_ms, 'leader', 1]])],
  })
  const first = applyState([], news(1_000, 500))
  const later = applyState(first, news(2 * KEPT_MS, 2 * KEPT_MS - 1_000))
  expect(later[0]!.states.map(({ at_ms }) => at_ms)).toEqual([500, 2 * KEPT_MS - 1_000])
  expect(momentOf(later[0]!, 1.5 * KEPT_MS).state?.at_ms).toBe(500)

  // Simulate a user who leaves the timeline on the range 0 to 1 s for hours. The data in that range must be kept, while
  // later data is still pruned.
  let days = first
  for (let ms = 2_000; ms < 20 * KEPT_MS; ms += 60_000) {
    days = applyState(days, news(ms, ms), { from: 0, to: 1_000 })
  }
  expect(days[0]!.states[0]!.at_ms).toBe(500)
  expect(days[0]!.states.length).toBeLessThan(20)
})

test('a line through the ring is a split, the smaller side first', () => {
  const places = ringLayout(VOTERS, { x: 100, y: 100 }, 80)
  expect(splitByLine(places, { x: 130, y: 0 }, { x: 110, y: 200 })).toBe('2,3|1,4,5')
  expect(splitByLine(places, { x: 200, y: 0 }, { x: 200, y: 200 })).toBeUndefined()
})

test('a button says what to type', () => {
  const commands = { program: 'npx dure', where: ' --directory ./a' }
  expect(commandLine({ command: 'kill', node: 3 }, commands)).toBe('npx dure kill 3 --directory ./a')
  expect(commandLine({ command: 'partition', split: '1|2,3' }, null)).toBe('dure partition --split "1|2,3"')
  expect(commandLine({ command: 'heal' }, null)).toBe('dure heal')
})

describe('the headline with the health of the keyspaces', () => {
  const nodes = { headline: 'Nodes', meaning: 'About the nodes.', groups: [], voters: VOTERS, needed: 3 }
  const access = (name: string, writes: KeyShare): KeyspaceAccess => ({
    name,
    kind: name === '+system' ? 'system' : 'quorum',
    through: [{ nodes: [1], writes, reads: writes, eventual_reads: 'all' }],
  })
  const health = (...all: KeyspaceAccess[]) => ({
    keyspaces: [keyspaceInState('visits', 'unavailable')],
    access: all,
    dead: [],
    maintenance: false,
  })

  test('names what is still written without a majority', () => {
    const stopped = { ...nodes, level: 'stopped', leader: undefined, term: undefined } as const
    const found = health(access('+system', 'none'), access('visits', 'none'), access('carts', 'all'))
    expect(withHealth(stopped, found, en).meaning).toBe(
      'About the nodes. Keyspace carts is still accepting writes.',
    )
  })

  test.for([
    ['none', 'Keyspace visits is unavailable'],
    ['some', 'Keyspace visits is partly unavailable'],
  ] as const)('says whether a keyspace serves %s of its keys', ([share, headline]) => {
    const led = { ...nodes, level: 'going-on', leader: 1, term: 1 } as const
    expect(withHealth(led, health(access('visits', share)), en).headline).toBe(headline)
  })
})
