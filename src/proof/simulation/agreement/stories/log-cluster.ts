import { assert } from '../../../../foundation/assert.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import type { CoreEvent, LeadershipView, LogCore } from '../../../../protocols/core.ts'
import type { StoryFault, Words } from '../../../../protocols/story/story.ts'
import { EquivocatingNode } from '../equivocating-node.ts'
import { type HostedCore, hostCore } from '../host-core.ts'
import { RaftLog } from '../raft-nodes.ts'
import type { LogProtocol } from '../run-log.ts'
import { type FollowerLie, LyingFollower } from './lying-follower.ts'
import type { Narration } from './narrations/narration.ts'
import { valueAt, words } from './narrations/words.ts'
import { StoryCluster, type StoryNodeState, type StoryOptions } from './story-cluster.ts'

const LEADS_WITHIN_MS = 1_000
const PROPOSE_AGAIN_MS = 200
const DECIDES_WITHIN_MS = 10_000
const PAUSE_MS = 30

type Host = HostedCore<unknown, unknown, LogCore<unknown, unknown>>

/** The nodes of a replicated-log protocol, and clients that retry each proposal until all honest nodes have decided it. */
export class LogCluster<Message extends object, Saved> extends StoryCluster {
  readonly #protocol: LogProtocol<Message, Saved>
  readonly #narration: Narration<Message, Saved>
  readonly #lie: FollowerLie<Message> | undefined
  readonly #honest: readonly NodeId[]
  readonly #hosts = new Map<NodeId, Host>()
  readonly #logs = new Map<NodeId, readonly string[]>()
  readonly #standings = new Map<NodeId, LeadershipView>()
  readonly #proposed = new Set<string>()

  constructor(
    protocol: LogProtocol<Message, Saved>,
    narration: NoInfer<Narration<Message, Saved>>,
    options: StoryOptions,
    lie?: NoInfer<FollowerLie<Message>>,
  ) {
    super(narration as Narration<object, never>, options)
    this.#narration = narration
    this.#lie = options.followersLie ? lie : undefined
    this.#protocol = protocol
    this.#honest = this.nodes.filter((node) => !this.liars.includes(node))
    for (const node of this.liars) this.#hosts.set(node, this.#startByzantine(node))
    for (const node of this.#honest) this.#hosts.set(node, this.#startHonest(node))
  }

  /** Clients propose “A”, the fault is injected, and then they propose “B”. Byzantine nodes get both values at once. */
  play(fault: StoryFault): void {
    const hasLiars = this.liars.length > 0
    this.#runUntil(() => this.heardLeader.node !== undefined, LEADS_WITHIN_MS)
    this.perform({ type: 'propose', value: 'A' })
    if (hasLiars) this.perform({ type: 'propose', value: 'B' })
    this.#runUntil(() => this.waiting().length === 0)
    if (hasLiars || fault === 'no-fault') return
    const sentence = words('WHO, the leader, crashed.', '리더인 WHO가 다운되었습니다.')
    const { without, repair } = this.injectFault(fault, this.heardLeader.node!, sentence)
    const reachable = this.#honest.filter((node) => !without.includes(node))
    this.perform({ type: 'propose', value: 'B' })
    this.#runUntil(() => this.#isKnown('B', reachable))
    this.perform(repair)
    this.#runUntil(() => this.#isKnown('B', this.#honest))
  }

  waiting(): readonly NodeId[] {
    return this.#honest.filter((node) => [...this.#proposed].some((value) => !this.#isKnown(value, [node])))
  }

  isAgreed(): boolean {
    const logs = [...this.#logs.values()]
    const length = Math.min(...logs.map((log) => log.length))
    return new Set(logs.map((log) => log.slice(0, length).join())).size === 1
  }

  verdict(isAgreed: boolean): Words {
    const [en, ko] = this.liars.length > 0 ? ['honest nodes', '정직한 노드'] : ['nodes', '노드']
    if (isAgreed && this.liars.length > this.#protocol.byzantineNodesMax(this.nodes.length)) {
      return words(
        'All honest nodes have the same log in this run, but the protocol does not guarantee it with so many Byzantine nodes.',
        '이번 실행에서는 정직한 노드의 로그가 모두 같지만, 비잔틴 노드가 이만큼 있으면 프로토콜이 이를 보장하지 않습니다.',
      )
    }
    return isAgreed
      ? words(`All ${en} have the same log.`, `모든 ${ko}의 로그가 같습니다.`)
      : words(`The ${en} disagree: their logs differ.`, `${ko}의 로그가 서로 달라 합의가 깨졌습니다.`)
  }

  stateOf(node: NodeId): StoryNodeState {
    const { saved, core } = this.#hosts.get(node)!
    const timeoutInMs = core instanceof RaftLog ? core.timeoutInMs : undefined
    return { saved, decided: this.#logs.get(node) ?? [], standing: core?.standing, timeoutInMs }
  }

  protected propose(value: string): void {
    this.#proposed.add(value)
    if (this.#isKnown(value, this.#honest)) return
    for (const host of this.#hosts.values()) host.act((core) => core.propose(value))
    this.world.after(PROPOSE_AGAIN_MS, () => this.propose(value))
  }

  protected send(node: NodeId, value: string): void {
    const host = this.#hosts.get(node)!
    const sentence = host.core?.standing?.isLeader
      ? words(
          'A client sent WHAT to WHO alone, and will not retry.',
          '클라이언트가 WHO에게만 WHAT 값을 보냈습니다. 재시도는 하지 않습니다.',
        )
      : words(
          'A client sent WHAT to WHO in vain: only a leader accepts values.',
          '클라이언트가 WHO에게 WHAT 값을 보냈지만, 값은 리더만 받을 수 있습니다.',
        )
    this.recorder.tell({ ...sentence, what: valueAt(value) }, node)
    host.act((core) => core.propose(value))
  }

  protected timeOut(node: NodeId): void {
    if (this.stateOf(node).timeoutInMs === undefined) {
      this.recorder.tell(words('WHO has no election timer.', 'WHO에는 선거 타이머가 없습니다.'), node)
      return
    }
    this.recorder.tell(
      words('The election timer of WHO was forced to run out.', 'WHO의 선거 타이머를 강제로 만료시켰습니다.'),
      node,
    )
    this.#hosts.get(node)!.act((core) => {
      assert(core instanceof RaftLog, 'only a Raft node reports an election timer')
      const effects = core.timeOut()
      this.#standings.set(node, core.standing)
      return effects
    })
  }

  #isKnown(value: string, to: readonly NodeId[]): boolean {
    return to.every((node) => this.#logs.get(node)!.includes(value))
  }

  #runUntil(condition: () => boolean, withinMs = DECIDES_WITHIN_MS): void {
    this.world.runUntil(condition, { withinMs })
    this.world.run({ untilMs: this.world.nowMs + PAUSE_MS })
  }

  #startByzantine(self: NodeId): Host {
    const { nodes, liars } = this
    return hostCore<Message, never, LogCore<Message, never>>(this.world.member(self)!, {
      ...this.messageHooks(self),
      make: (_, runtime) => {
        const core = new EquivocatingNode(() => this.#protocol.make(self, nodes, runtime, undefined), {
          liars,
          faceFor: (node) => (node % 2 === 0 ? 0 : 1),
        }) as LogCore<Message, never>
        if (this.#lie === undefined) return core
        const forger = this.#protocol.lies?.(self, nodes)
        return new LyingFollower(core, this.#lie, {
          nodes,
          liars,
          otherThan: (value) =>
            [...this.#proposed].find((other) => other !== value) ?? this.#protocol.emptyValue,
          sign: (message) => forger?.sign(message) ?? message,
        })
      },
    })
  }

  #startHonest(self: NodeId): Host {
    return hostCore<Message, Saved, LogCore<Message, Saved>>(this.world.member(self)!, {
      ...this.messageHooks(self),
      make: (saved, runtime) => {
        this.#logs.set(self, [])
        return this.#protocol.make(self, this.nodes, runtime, saved)
      },
      onStepped: (event, { standing }) => this.#onStepped(self, event, standing!),
      onSaved: (saved, before) => this.#onSaved(self, saved, before),
      onDecided: (place, value) => this.#onDecided(self, place, value),
    })
  }

  #onStepped(self: NodeId, event: CoreEvent<Message>, after: LeadershipView): void {
    const before = event.type === 'started' ? after : this.#standings.get(self)!
    this.#standings.set(self, after)
    const sentence = this.#narration.sayRole?.(before, after, event)
    if (sentence === undefined) return
    this.recorder.tell(sentence, self)
    if (before.isLeader) this.recorder.leader.forget(self)
    if (before.isLeader !== after.isLeader) this.recorder.allowRepeats()
  }

  #onSaved(self: NodeId, after: Saved, before: Saved | undefined): void {
    const peers = [...this.#hosts].map(([node, { core, saved }]) => ({
      isRunning: core !== undefined,
      saved: node === self ? after : (saved as Saved | undefined),
    }))
    for (const sentence of this.#narration.saySaved?.(before, after, peers) ?? [])
      this.recorder.tell(sentence, self)
  }

  #onDecided(self: NodeId, place: number, value: string): void {
    const { emptyValue } = this.#protocol
    const log = [...this.#logs.get(self)!]
    log[place] = value
    this.#logs.set(self, log)
    this.observer.onDecided?.(self, place, value)
    this.recorder.has(
      self,
      log.filter((each) => each !== emptyValue),
    )
    if (value === emptyValue) return
    const sentence =
      this.#narration.sayDecided?.(this.#standings.get(self)!.isLeader) ??
      words('WHO marked WHAT as decided.', 'WHO가 WHAT 값이 결정된 것을 확인했습니다.')
    this.recorder.tell({ ...sentence, what: valueAt(value, this.liars.length > 0 ? place : undefined) }, self)
  }
}
