import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { LogCore } from '../../../../protocols/core.ts'
import type { Story } from '../../../../protocols/story/story.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { EquivocatingNode } from '../equivocating-node.ts'
import { type HostedCore, hostCore } from '../host-core.ts'
import type { LogProtocol } from '../run-log.ts'
import { valueAt, words } from './narrations/words.ts'
import { type Narration, StoryRecorder } from './story-recorder.ts'
import { constantDelayNetwork, injectFault, type StoryOptions } from './story-setup.ts'

const LEADS_WITHIN_MS = 1_000
const PROPOSE_AGAIN_MS = 200
const DECIDES_WITHIN_MS = 10_000
const PAUSE_MS = 30

/**
 * Simulates and narrates a short run of a replicated-log protocol: clients propose “A”, the fault is injected, and then
 * they propose “B”.
 */
export function playLogStory<Message extends object, Saved>(
  protocol: LogProtocol<Message, Saved>,
  telling: Narration<Message>,
  { seed, nodes, fault }: StoryOptions,
): Story {
  const world = new Simulation({ seed, faults: constantDelayNetwork })
  const ids = Array.from({ length: nodes }, (_, i) => nodeId(i + 1))
  const liars = ids.slice(0, fault === 'two-lie' ? 2 : fault === 'one-lies' ? 1 : 0)
  const honest = ids.slice(liars.length)
  const scribe = new StoryRecorder<Message>({ nodes: ids, liars }, telling)
  const logs = new Map<NodeId, string[]>()
  const hear = (self: NodeId) => (from: NodeId, message: unknown) =>
    scribe.heard(world.nowMs, [from, self], message as Message)
  const traitors = liars.map((self) =>
    hostCore<unknown, never, LogCore<unknown, never>>(world.spawn(`node ${self}`, { nodeId: self }), {
      make: (_, runtime) =>
        new EquivocatingNode(() => protocol.make(self, ids, runtime, undefined), {
          liars,
          faceFor: (node) => (node % 2 === 0 ? 0 : 1),
        }),
      onReceived: hear(self),
    }),
  )
  const processes = new Map(honest.map((self) => [self, world.spawn(`node ${self}`, { nodeId: self })]))
  const hosts = honest.map(
    (self): HostedCore<Message, Saved, LogCore<Message, Saved>> =>
      hostCore(processes.get(self)!, {
        make(saved, runtime) {
          logs.set(self, [])
          return protocol.make(self, ids, runtime, saved)
        },
        onReceived: hear(self),
        onDecided(place, value) {
          const log = logs.get(self)!
          log[place] = value
          const shown = log.filter((each) => each !== protocol.emptyValue)
          const news = {
            ...words('WHO marked WHAT as decided.', 'WHO가 WHAT 값이 결정된 것을 확인했습니다.'),
            what: valueAt(value, liars.length > 0 ? place : undefined),
          }
          scribe.has(world.nowMs, self, shown, value === protocol.emptyValue ? undefined : news)
        },
      }),
  )
  const isKnown = (value: string, to: readonly NodeId[]) =>
    to.every((node) => logs.get(node)!.includes(value))
  const propose = (value: string): void => {
    if (isKnown(value, honest)) return
    for (const host of [...traitors, ...hosts]) host.act((core) => core.propose(value) as never)
    world.after(PROPOSE_AGAIN_MS, () => propose(value))
  }
  const runUntil = (condition: () => boolean, withinMs = DECIDES_WITHIN_MS) => {
    world.runUntil(condition, { withinMs })
    world.run({ untilMs: world.nowMs + PAUSE_MS })
  }

  runUntil(() => scribe.leader !== undefined, LEADS_WITHIN_MS)
  propose('A')
  if (liars.length > 0) propose('B')
  runUntil(() => isKnown('A', honest) && (liars.length === 0 || isKnown('B', honest)))
  if (liars.length === 0 && fault !== 'no-fault') {
    const leader = scribe.leader!
    const news = words('WHO, the leader, crashed.', '리더인 WHO가 죽었습니다.')
    const mend = injectFault(world, scribe, { fault, leader, processes, news })
    const awake = honest.filter((node) => !mend.without.includes(node))
    propose('B')
    runUntil(() => isKnown('B', awake))
    mend.now()
    runUntil(() => isKnown('B', honest))
  }
  return { liars, steps: scribe.steps(), ...judge(logs, liars.length > 0) }
}

function judge(
  logs: ReadonlyMap<NodeId, readonly string[]>,
  hasLiars: boolean,
): Pick<Story, 'end' | 'isAgreed'> {
  const length = Math.min(...[...logs.values()].map((log) => log.length))
  const isAgreed = new Set([...logs.values()].map((log) => log.slice(0, length).join())).size === 1
  const [en, ko] = hasLiars ? ['honest nodes', '정직한 노드'] : ['nodes', '노드']
  return {
    isAgreed,
    end: isAgreed
      ? words(`All ${en} have the same log.`, `모든 ${ko}의 로그가 같습니다.`)
      : words(`The ${en} disagree: their logs differ.`, `${ko}의 로그가 서로 달라 합의가 깨졌습니다.`),
  }
}
