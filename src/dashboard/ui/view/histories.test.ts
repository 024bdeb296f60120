import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { NodeStatus } from '../../../cluster/wire/node-status.ts'
import { nodeInState } from '../../../cluster/wire/testing/node-in-state.ts'
import { groupId } from '../../../foundation/ids.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { ClusterObserver, type ObservedNode } from '../../../server/observer/cluster-observer.ts'
import type { ProcessState, ProcessStateChange } from '../../../server/observer/dashboard-state.ts'
import { Timeline } from '../../../server/timeline/timeline.ts'
import { applyState, type NodeHistory, segmentsOf } from './histories.ts'

const TICK_MS = 250
const nowMs = (): number => Math.round(performance.timeOrigin + performance.now())

/** A node with a real timeline, in virtual time. */
class ScriptedNode {
  readonly node: number
  readonly lives: ProcessStateChange[] = [{ at_ms: nowMs(), life: 'running' }]
  timeline: Timeline
  unreachable: number[] = []

  constructor(node: number) {
    this.node = node
    this.timeline = new Timeline(node)
    this.follow(1, 1)
  }

  get life(): ProcessState {
    return this.lives.at(-1)!.life
  }

  status(): NodeStatus {
    return nodeInState({ node_id: this.node, unreachable: this.unreachable })
  }

  observed(): ObservedNode {
    const self = { status: () => this.status(), timeline: this.timeline.read.bind(this.timeline) }
    return { node: this.node, http: `node-${this.node}`, self: this.life === 'running' ? self : undefined }
  }

  follow(leader: number | undefined, term: number): void {
    const role = leader === this.node ? 'leader' : 'follower'
    this.timeline.observer.stepped!(groupId(0), { role, term, leader } as unknown as Raft)
  }

  enter(life: ProcessState): void {
    if (this.life === 'dead') this.timeline = new Timeline(this.node)
    this.lives.push({ at_ms: nowMs(), life })
    second.unreachable = life === 'dead' ? [this.node] : []
  }
}

/** The first leader. */
let first: ScriptedNode
/** Its successor, which serves the dashboard if there is no supervisor. */
let second: ScriptedNode

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] })
  first = new ScriptedNode(1)
  second = new ScriptedNode(2)
})
afterEach(() => void vi.useRealTimers())

/** What happens, by second. */
type Script = Readonly<Record<number, () => void>>

const election: Script = { 11: () => second.follow(undefined, 1), 12: () => second.follow(2, 2) }
const comeBack = (): void => {
  first.enter('running')
  first.follow(2, 2)
}
const killed: Script = { 10: () => first.enter('dead'), ...election }
const paused: Script = { 10: () => first.enter('paused'), ...election }
const handedOver: Script = {
  8() {
    for (const node of [first, second]) node.follow(2, 2)
  },
  10: () => first.enter('dead'),
}

/**
 * Plays 30 seconds, and returns the roles of the first leader with the second in which each begins. A closed dashboard
 * polls only at 5 and at 30 seconds. No poll may show two leaders, at any time.
 */
async function play(
  script: Script,
  { isSupervised, isOpen }: Readonly<Record<string, boolean>>,
): Promise<string> {
  // A running node is read directly. The observer takes the first such node for its own.
  const nodes = (): ObservedNode[] => [
    second.observed(),
    { ...first.observed(), lives: isSupervised ? () => first.lives : undefined },
  ]
  const request = (): Promise<never> => Promise.reject(new Error('no response'))
  const observer = new ClusterObserver({ commands: null, nodes, request })
  const beganMs = nowMs()
  let histories: NodeHistory[] = []
  let round = 0
  for (let ms = TICK_MS; ms <= 30_000; ms += TICK_MS) {
    vi.advanceTimersByTime(TICK_MS)
    script[ms / 1_000]?.()
    for (const node of [first, second]) if (node.life === 'running') node.timeline.sample(node.status())
    if (isOpen ? ms % 500 !== TICK_MS : ms !== 5_000 && ms !== 30_000) continue
    const state = await observer.readState(round)
    round = state.round
    histories = applyState(histories, state)
    const [led, succeeded] = histories.map((history) =>
      segmentsOf(history, beganMs, nowMs()).find(({ role }) => role === 'leader'),
    )
    expect(led!.end).toBeLessThanOrEqual(succeeded?.begin ?? nowMs())
  }
  return segmentsOf(histories[0]!, beganMs, nowMs())
    .map(({ role, begin }) => `${role} ${Math.round((begin - beganMs) / 1_000)}`)
    .join(', ')
}

describe.for([
  ['open', true],
  ['closed', false],
] as const)('while the dashboard is %s', ([, isOpen]) => {
  test.for([
    ['dies', killed, 'leader 0, dead 10'],
    ['dies and restarts', { ...killed, 20: comeBack }, 'leader 0, dead 10, follower 20'],
    ['is paused', paused, 'leader 0, paused 10'],
    ['is paused and resumed', { ...paused, 20: comeBack }, 'leader 0, paused 10, follower 20'],
  ] as const)('a supervised leader that %s is drawn so from that moment', async ([, script, roles]) => {
    expect(await play(script, { isSupervised: true, isOpen })).toBe(roles)
  })

  test.for([
    ['dies', killed, 'leader 0, silent 10'],
    ['dies and restarts', { ...killed, 20: comeBack }, 'leader 0, silent 10, follower 20'],
    ['is paused', paused, 'leader 0, silent 11'],
    [
      'is paused and resumed',
      { ...paused, 20: comeBack },
      `leader 0, silent ${isOpen ? 11 : 9}, follower 20`,
    ],
  ] as const)(
    'a leader without a supervisor that %s is silent from about then',
    async ([, script, roles]) => {
      expect(await play(script, { isSupervised: false, isOpen })).toBe(roles)
    },
  )

  test.for([true, false])(
    'a leader that hands over and dies leads no longer (supervised: %s)',
    async (isSupervised) => {
      expect(await play(handedOver, { isSupervised, isOpen })).toBe(
        `leader 0, ${isOpen ? 'follower' : 'superseded'} 8, ${isSupervised ? 'dead' : 'silent'} 10`,
      )
    },
  )

  test('a leader that stays up is drawn without a gap', async () => {
    expect(await play({}, { isSupervised: false, isOpen })).toBe('leader 0')
  })
})
