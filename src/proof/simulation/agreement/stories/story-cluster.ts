import { unreachable } from '../../../../foundation/assert.ts'
import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { LeadershipView } from '../../../../protocols/core.ts'
import type { Story, StoryFault, Words } from '../../../../protocols/story/story.ts'
import { noFaults } from '../../../../runtime/simulated/faults.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import type { CoreHost } from '../host-core.ts'
import { LeadingNode } from './leading-node.ts'
import type { Narration } from './narrations/narration.ts'
import { words } from './narrations/words.ts'
import { nameNodes } from './node-names.ts'
import { StoryRecorder } from './story-recorder.ts'
import { MESSAGE_MS, type Route } from './traffic.ts'

export type StoryAction =
  | { readonly type: 'propose'; readonly value: string }
  /** A client sends a value to one node, and does not retry. */
  | { readonly type: 'send'; readonly node: NodeId; readonly value: string }
  /** The election timer of a Raft node runs out. */
  | { readonly type: 'timeout'; readonly node: NodeId }
  /** `message` is the id of an `Envelope`. */
  | { readonly type: 'drop'; readonly message: number }
  | { readonly type: 'crash'; readonly node: NodeId; readonly sentence: Words }
  | { readonly type: 'restart'; readonly node: NodeId }
  /** `apart` is one side of the network partition. If it is empty, the partition heals. */
  | { readonly type: 'partition'; readonly apart: readonly NodeId[] }

export interface StoryObserver {
  onAction?(action: StoryAction): void
  onSent?(route: Route, message: object, atUs: number): void
  onReceived?(route: Route, message: object, atUs: number): void
  /** The outcome of a transaction is reported for log position 0. */
  onDecided?(node: NodeId, place: number, value: string): void
}

export interface StoryOptions {
  readonly seed: number
  readonly nodes: number
  readonly liars: readonly NodeId[]
  /** Whether Byzantine nodes also lie while an honest node leads. Off by default, so that a seed keeps its outcome. */
  readonly followersLie?: boolean
  readonly observer?: StoryObserver | undefined
}

export interface StoryNodeState {
  readonly saved: unknown
  /** The log entries that the node has reported since it last started. */
  readonly decided: readonly string[]
  readonly standing?: LeadershipView | undefined
  /** The time until the election timer of a Raft node runs out. */
  readonly timeoutInMs?: number | undefined
}

/** The simulated nodes of one protocol, whose events are narrated. */
export abstract class StoryCluster {
  readonly world: Simulation
  readonly nodes: readonly NodeId[]
  readonly liars: readonly NodeId[]
  readonly recorder: StoryRecorder<object>
  readonly narration: Narration<object, never>
  /** The leader as far as other nodes have heard of it. */
  protected readonly heardLeader: LeadingNode = new LeadingNode()
  protected readonly observer: StoryObserver

  constructor(narration: Narration<object, never>, { seed, nodes, liars, observer = {} }: StoryOptions) {
    const calm = noFaults()
    const network = { ...calm.network, delayMs: { min: MESSAGE_MS, max: MESSAGE_MS }, jitterMs: 0 }
    this.world = new Simulation({ seed, faults: { ...calm, network } })
    this.nodes = Array.from({ length: nodes }, (_, i) => nodeId(i + 1))
    this.liars = liars
    this.recorder = new StoryRecorder(this, narration, () => this.world.nowUs)
    this.narration = narration
    this.observer = observer
    for (const node of this.nodes) this.world.spawn(`node ${node}`, { nodeId: node })
  }

  /** Runs the script of a story. */
  abstract play(fault: StoryFault): void
  /** The honest nodes that have yet to learn a decision. */
  abstract waiting(): readonly NodeId[]
  /** Whether the nodes agree at the end of a story. */
  abstract isAgreed(): boolean
  abstract verdict(isAgreed: boolean): Words
  abstract stateOf(node: NodeId): StoryNodeState
  protected abstract propose(value: string): void
  protected abstract send(node: NodeId, value: string): void
  protected abstract timeOut(node: NodeId): void

  story(): Story {
    const isAgreed = this.isAgreed()
    const steps = this.recorder.steps().map(({ step }) => step)
    return { liars: this.liars, steps, isAgreed, end: this.verdict(isAgreed) }
  }

  perform(action: StoryAction): void {
    const { world, recorder } = this
    recorder.settle()
    recorder.allowRepeats()
    this.observer.onAction?.(action)
    switch (action.type) {
      case 'propose':
        return this.propose(action.value)
      case 'send':
        return this.send(action.node, action.value)
      case 'timeout':
        return this.timeOut(action.node)
      case 'drop':
        if (recorder.drop(action.message)) return
        return recorder.tell(
          words('That message is no longer in flight.', '그 메시지는 이미 전송 중이 아닙니다.'),
        )
      case 'crash':
        recorder.tell(action.sentence, action.node)
        recorder.traffic.crashed(action.node)
        recorder.leader.forget(action.node)
        this.heardLeader.forget(action.node)
        return world.member(action.node)!.crash()
      case 'restart':
        recorder.tell(words('WHO restarted.', 'WHO가 재시작했습니다.'), action.node)
        recorder.traffic.restarted(action.node)
        return world.member(action.node)!.restart()
      case 'partition':
        return this.#partition(action.apart)
      default:
        return unreachable(action)
    }
  }

  /**
   * Crashes the leader, which `sentence` narrates, or cuts it off with a minority. Returns the nodes that the others
   * cannot reach, and the action that repairs the fault.
   */
  protected injectFault(
    fault: StoryFault,
    leader: NodeId,
    sentence: Words,
  ): { readonly without: readonly NodeId[]; readonly repair: StoryAction } {
    if (fault === 'leader-dies') {
      this.perform({ type: 'crash', node: leader, sentence })
      return { without: [leader], repair: { type: 'restart', node: leader } }
    }
    const others = this.nodes.filter((node) => node !== leader)
    const apart = [leader, ...others.slice(0, Math.ceil(this.nodes.length / 2) - 2)].sort((a, b) => a - b)
    this.perform({ type: 'partition', apart })
    return { without: apart, repair: { type: 'partition', apart: [] } }
  }

  /** Reports a node's messages to the recorder and the observer. They must be those of the constructor's narration. */
  protected messageHooks(self: NodeId): Pick<CoreHost<object, never, never>, 'onSent' | 'admits'> {
    return {
      onSent: (_sizeBytes, to, message) => {
        this.recorder.sent([self, to], message)
        this.observer.onSent?.([self, to], message, this.world.nowUs)
      },
      admits: (from, message) => {
        if (!this.recorder.arrived([from, self], message)) return false
        this.heardLeader.saw(from, this.narration.leads(message))
        this.observer.onReceived?.([from, self], message, this.world.nowUs)
        return true
      },
    }
  }

  #partition(apart: readonly NodeId[]): void {
    const { world, recorder, nodes } = this
    recorder.traffic.apart = apart
    if (apart.length === 0) {
      recorder.tell(words('The network partition healed.', '네트워크 분할이 복구되었습니다.'))
      return world.network.heal()
    }
    const others = nodes.filter((node) => !apart.includes(node))
    const [left, right] = [nameNodes(apart, this, []), nameNodes(others, this, [])]
    const sentence = words(
      `Network partition: ${left.en} cannot reach ${right.en}.`,
      `네트워크 분할: ${left.ko}와 ${right.ko}가 서로 통신할 수 없습니다.`,
    )
    recorder.tell(sentence)
    world.network.partition([apart, others].map((side) => side.map((node) => world.member(node)!)))
  }
}
