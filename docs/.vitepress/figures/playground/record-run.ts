// Simulates a whole scenario at once. Playing, stepping and rewinding then only choose among its frames.
import type { NodeId } from '../../../../src/foundation/ids.ts'
import { AgreedLog } from '../../../../src/proof/simulation/agreement/agreed-log.ts'
import type { RaftSaved } from '../../../../src/proof/simulation/agreement/raft-nodes.ts'
import { startCluster } from '../../../../src/proof/simulation/agreement/stories/catalogue.ts'
import { nameNodes } from '../../../../src/proof/simulation/agreement/stories/node-names.ts'
import type {
  StoryAction,
  StoryCluster,
  StoryObserver,
} from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import type { RecordedStep } from '../../../../src/proof/simulation/agreement/stories/story-recorder.ts'
import {
  type Envelope,
  MESSAGE_MS,
  type Route,
} from '../../../../src/proof/simulation/agreement/stories/traffic.ts'
import type { Words } from '../../../../src/protocols/story/story.ts'
import { SimulationError } from '../../../../src/runtime/simulated/simulation-error.ts'
import { type NodeState, type NodeView, viewOf } from './node-view.ts'
import { hasLog, type Scenario, scriptOf } from './scenario.ts'
import { sentences } from './text.ts'

/** After the reader's last action, the run continues long enough for an election, and longer while a node waits. */
const ELECTION_MS = 1_000
const WAIT_MS_MAX = 4_000

export interface Verdict {
  readonly tone: 'open' | 'good' | 'warn' | 'bad'
  readonly said: Words
}

export interface Flight extends Pick<Envelope, 'id' | 'route' | 'message'> {
  readonly name: Words
  /** From 0 when the message is sent to 1 when it is due. */
  readonly progress: number
}

/** One sentence of the narration, and the cluster just after it. */
export interface Frame {
  readonly atUs: number
  readonly said: Words
  /** The number of actions so far. */
  readonly performed: number
  readonly proposed: readonly string[]
  readonly nodes: readonly NodeView[]
  readonly apart: readonly NodeId[]
  /** The nodes and the messages that the sentence describes. */
  readonly at: readonly NodeId[]
  readonly sent: readonly Envelope[]
  readonly lost: readonly Envelope[]
  /** The messages whose arrival has caused what happened at the nodes `at`. */
  readonly delivered: readonly Route[]
  readonly inFlight: readonly Flight[]
  readonly verdict: Verdict
}

/** The cluster after one event of the simulation. */
interface Snapshot {
  readonly atUs: number
  readonly nodes: readonly NodeState[]
  readonly sent: number
  readonly isAgreed: boolean
}

/** Lets a test compare the narration with the messages that the nodes really sent and received. */
type Wiretap = Pick<StoryObserver, 'onSent' | 'onReceived'>

export const recordRun = (scenario: Scenario, wiretap: Wiretap = {}): readonly Frame[] =>
  new RunRecorder(scenario, wiretap).record()

class RunRecorder {
  readonly #scenario: Scenario
  readonly #cluster: StoryCluster
  readonly #decidable: Set<string>
  readonly #checker: AgreedLog
  readonly #performed: StoryAction[] = []
  readonly #frames: Frame[] = []
  /** The snapshots since the last action. */
  #snapshots: Snapshot[] = []
  #narrated = 0

  constructor(scenario: Scenario, wiretap: Wiretap) {
    this.#scenario = scenario
    this.#decidable = new Set(hasLog(scenario.protocol) ? [''] : ['committed', 'aborted'])
    this.#checker = new AgreedLog(this.#decidable)
    this.#cluster = startCluster(scenario.protocol, {
      liars: scenario.liars,
      followersLie: true,
      observer: {
        ...wiretap,
        onDecided: (node, place, value) => this.#checker.tell(place, { node, value, atMs: world.nowMs }),
      },
    })
    const { world, nodes } = this.#cluster
    for (const node of nodes) this.#checker.restarted(node)
    world.afterEvent(() => this.#snapshots.push(this.#snapshot()))
  }

  record(): readonly Frame[] {
    let verdict: Verdict
    try {
      this.#play()
      verdict = this.#finalVerdict()
    } catch (error) {
      // With more Byzantine nodes than a protocol tolerates, an honest node's assertion can fail.
      if (!(error instanceof SimulationError)) throw error
      verdict = { tone: 'bad', said: sentences.failed(String(error.cause)) }
    }
    this.#narrate()
    return [...this.#frames, { ...this.#frame(sentences.ended), verdict }]
  }

  #play(): void {
    const { protocol, kept, actions } = this.#scenario
    const { world } = this.#cluster
    const script = scriptOf(this.#scenario)
    this.#runTo(0)
    this.#frames.push(this.#frame(hasLog(protocol) ? sentences.started : sentences.began))
    for (const { atUs, action } of script.actions.slice(0, kept)) {
      this.#narrateUntil(atUs)
      this.#perform(action)
    }
    const [first] = actions
    const hasWholeScript = this.#performed.length === script.actions.length
    if (first === undefined || (hasWholeScript && first.atUs > script.endUs)) {
      // A story can end between two events of the same instant. The later ones must not change its last sentence.
      world.runUntil(() => world.eventCount >= script.events, { withinMs: script.endUs / 1_000 })
      this.#narrate()
    }
    if (first === undefined) return
    for (const { atUs, action } of actions) {
      this.#narrateUntil(atUs)
      this.#perform(action)
    }
    world.run({ untilMs: world.nowMs + ELECTION_MS })
    world.runUntil(() => this.#behind().length === 0, { withinMs: WAIT_MS_MAX })
  }

  #narrateUntil(atUs: number): void {
    this.#runTo(atUs)
    this.#cluster.recorder.settle()
    this.#narrate()
  }

  #runTo(atUs: number): void {
    const { world } = this.#cluster
    // Converting to milliseconds can round down, which would leave out the events that are due exactly then.
    do world.runUntil(() => false, { withinMs: Math.max(0, atUs - world.nowUs) / 1_000 })
    while (world.nowUs < atUs)
  }

  #perform(action: StoryAction): void {
    if ('value' in action) this.#decidable.add(action.value)
    if (action.type === 'restart') this.#checker.restarted(action.node)
    this.#cluster.perform(action)
    this.#performed.push(action)
    // A node restarts in the next event.
    if (action.type === 'restart') this.#runTo(this.#cluster.world.nowUs)
    this.#snapshots = [this.#snapshot()]
    if (action.type === 'propose') this.#frames.push(this.#frame(sentences.proposed(action.value)))
    this.#narrate()
  }

  /** Adds a frame for each new step, with the state after the last event of its instant. */
  #narrate(): void {
    const steps = this.#cluster.recorder.steps().slice(this.#narrated)
    this.#narrated += steps.length
    for (const recorded of steps) this.#frames.push(this.#frameOf(recorded))
  }

  #frameOf({ step: { said, at }, atUs, sent, lost }: RecordedStep): Frame {
    const snapshot = this.#snapshots.findLast((each) => Math.round(each.atUs) <= atUs)!
    const delivered = this.#cluster.recorder.traffic.all
      .filter(({ dueUs, loss, route }) => dueUs === atUs && loss === undefined && at.includes(route[1]))
      .map(({ route }) => route)
    return { ...this.#frame(said, snapshot, atUs), at, sent, lost, delivered }
  }

  #snapshot(): Snapshot {
    const { world, nodes } = this.#cluster
    return {
      atUs: world.nowUs,
      nodes: nodes.map((node) => ({
        node,
        isRunning: world.member(node)!.isRunning,
        ...this.#cluster.stateOf(node),
      })),
      sent: this.#cluster.recorder.traffic.all.length,
      isAgreed: this.#checker.disagreement === undefined,
    }
  }

  #frame(
    said: Words,
    snapshot: Snapshot = this.#snapshot(),
    atUs: number = Math.round(snapshot.atUs),
  ): Frame {
    return {
      atUs,
      said,
      performed: this.#performed.length,
      proposed: this.#performed.flatMap((action) => ('value' in action ? action.value : [])),
      nodes: snapshot.nodes.map((state) => viewOf(this.#scenario, state, (atUs - snapshot.atUs) / 1_000)),
      apart: this.#performed.findLast((action) => action.type === 'partition')?.apart ?? [],
      at: [],
      sent: [],
      lost: [],
      delivered: [],
      inFlight: this.#inFlight(snapshot.sent, atUs),
      verdict: snapshot.isAgreed ? { tone: 'open', said: sentences.agreedSoFar } : this.#verdict(false),
    }
  }

  /** Those of the first `count` messages that are neither due nor lost yet. */
  #inFlight(count: number, atUs: number): Flight[] {
    const { recorder, narration } = this.#cluster
    return recorder.traffic.all
      .filter(({ id, dueUs, loss }) => id < count && dueUs > atUs && (loss === undefined || loss.atUs > atUs))
      .map(({ id, route, message, dueUs }) => {
        const progress = 1 - (dueUs - atUs) / (MESSAGE_MS * 1_000)
        return { id, route, message, name: narration.name(message), progress }
      })
  }

  /** The honest nodes that lack a proposed value, or an entry that another node has decided, or that hold an uncommitted one. */
  #behind(): readonly NodeId[] {
    const { nodes, liars } = this.#cluster
    const waiting = this.#cluster.waiting()
    if (!hasLog(this.#scenario.protocol)) return waiting
    return nodes.filter(
      (node) =>
        waiting.includes(node) ||
        this.#hasUncommitted(node) ||
        !(liars.includes(node) || this.#checker.isComplete(node)),
    )
  }

  #hasUncommitted(node: NodeId): boolean {
    const { saved, decided } = this.#cluster.stateOf(node)
    return (
      this.#scenario.protocol === 'raft' &&
      ((saved as RaftSaved | undefined)?.entries.length ?? 0) > decided.length
    )
  }

  /** The values that a client sent to one node, that a log has held, and that no node has any more. */
  #lostValues(): string[] {
    const holds = ({ nodes }: Frame, value: string): boolean =>
      nodes.some(({ entries }) => entries.some((entry) => entry.value === value))
    const last = this.#frame(sentences.ended)
    return this.#performed
      .flatMap((action) => (action.type === 'send' ? action.value : []))
      .filter((value) => !holds(last, value) && this.#frames.some((frame) => holds(frame, value)))
  }

  /** A story repairs its fault before it ends. A reader may not, so nodes can also be left waiting. */
  #finalVerdict(): Verdict {
    if (this.#checker.disagreement !== undefined) return this.#verdict(false)
    const behind = this.#behind()
    if (behind.length > 0)
      return { tone: 'warn', said: sentences.waiting(nameNodes(behind, this.#cluster, [])) }
    const { tone, said } = this.#verdict(this.#cluster.isAgreed())
    const lost = this.#lostValues()
    return { tone, said: lost.length === 0 ? said : sentences.lostValues(said, lost) }
  }

  #verdict(isAgreed: boolean): Verdict {
    return { tone: isAgreed ? 'good' : 'bad', said: this.#cluster.verdict(isAgreed) }
  }
}
