// Simulates a whole scenario at once. Playing, stepping and rewinding then only choose among its frames.
import type { NodeId } from '../../../../src/foundation/ids.ts'
import { AgreedLog } from '../../../../src/proof/simulation/agreement/agreed-log.ts'
import { startCluster } from '../../../../src/proof/simulation/agreement/stories/catalogue.ts'
import { nameNodes } from '../../../../src/proof/simulation/agreement/stories/node-names.ts'
import type {
  StoryAction,
  StoryCluster,
} from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import { SAME_MOMENT_MS } from '../../../../src/proof/simulation/agreement/stories/story-recorder.ts'
import type { StoryStep, Words } from '../../../../src/protocols/story/story.ts'
import { SimulationError } from '../../../../src/runtime/simulated/simulation-error.ts'
import { type NodeState, type NodeView, viewOf } from './node-view.ts'
import { hasLog, type Scenario, scriptOf } from './scenario.ts'
import { nameNoOps, sentences } from './text.ts'
import { type Flight, type Route, Traffic } from './traffic.ts'

/** After the reader's last action, the run continues long enough for an election, and longer while a node waits. */
const ELECTION_MS = 1_000
const WAIT_MS_MAX = 4_000

export interface Verdict {
  readonly tone: 'open' | 'good' | 'warn' | 'bad'
  readonly said: Words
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
  readonly delivered: readonly Route[]
  readonly lost: readonly Route[]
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

export const recordRun = (scenario: Scenario): readonly Frame[] => new RunRecorder(scenario).record()

class RunRecorder {
  readonly #scenario: Scenario
  readonly #cluster: StoryCluster
  readonly #traffic = new Traffic()
  readonly #decidable: Set<string>
  readonly #checker: AgreedLog
  readonly #performed: StoryAction[] = []
  readonly #frames: Frame[] = []
  /** The snapshots since the last action. */
  #snapshots: Snapshot[] = []
  #narrated = 0

  constructor(scenario: Scenario) {
    this.#scenario = scenario
    this.#decidable = new Set(hasLog(scenario.protocol) ? [''] : ['committed', 'aborted'])
    this.#checker = new AgreedLog(this.#decidable)
    this.#cluster = startCluster(scenario.protocol, {
      liars: scenario.liars,
      observer: {
        onSent: (from, to) => this.#traffic.sent([from, to], world.nowUs),
        onReceived: (from, to) => this.#traffic.received([from, to], world.nowUs),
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
    return [...this.#frames, { ...this.#frame({ said: sentences.ended }), verdict }]
  }

  #play(): void {
    const { protocol, kept, actions } = this.#scenario
    const { world, recorder } = this.#cluster
    const script = scriptOf(this.#scenario)
    this.#runTo(0)
    this.#frames.push(this.#frame({ said: hasLog(protocol) ? sentences.started : sentences.began }))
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
      recorder.allowRepeats()
      this.#perform(action)
    }
    world.run({ untilMs: world.nowMs + ELECTION_MS })
    world.runUntil(() => this.#behind().length === 0, { withinMs: WAIT_MS_MAX })
  }

  #narrateUntil(atUs: number): void {
    this.#runTo(atUs)
    this.#narrate()
  }

  #runTo(atUs: number): void {
    const { world } = this.#cluster
    // Converting to milliseconds can round down, which would leave out the events that are due exactly then.
    do world.runUntil(() => false, { withinMs: Math.max(0, atUs - world.nowUs) / 1_000 })
    while (world.nowUs < atUs)
  }

  #perform(action: StoryAction): void {
    if (action.type === 'propose') this.#decidable.add(action.value)
    if (action.type === 'restart') this.#checker.restarted(action.node)
    this.#cluster.perform(action)
    this.#performed.push(action)
    const steps = action.type === 'propose' ? [{ said: sentences.proposed(action.value) }] : this.#newSteps()
    // A node restarts in the next event.
    if (action.type === 'restart') this.#runTo(this.#cluster.world.nowUs)
    this.#snapshots = [this.#snapshot()]
    for (const step of steps) this.#frames.push(this.#frame(step))
  }

  #newSteps(): readonly StoryStep[] {
    const steps = this.#cluster.recorder.steps().slice(this.#narrated)
    this.#narrated += steps.length
    return steps
  }

  /** Adds a frame for each new step, with the state after the last event that the step can include. */
  #narrate(): void {
    for (const step of this.#newSteps()) {
      const snapshot = this.#snapshots.findLast(
        ({ atUs }) => Math.round(atUs / 1_000) <= step.atMs + SAME_MOMENT_MS,
      )
      const frame = this.#frame(step, snapshot!)
      const period = [frame.atUs - SAME_MOMENT_MS * 1_000, frame.atUs] as const
      // A decision is shown with the messages that caused it.
      const causes = this.#traffic.due('delivered', ...period).filter(([, to]) => step.at.includes(to))
      this.#frames.push({
        ...frame,
        delivered: [...step.messages, ...causes],
        lost: this.#traffic.due('lost', ...period),
      })
    }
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
      sent: this.#traffic.count,
      isAgreed: this.#checker.disagreement === undefined,
    }
  }

  #frame(step: Partial<StoryStep> & Pick<StoryStep, 'said'>, snapshot: Snapshot = this.#snapshot()): Frame {
    const { said, at = [] } = step
    const { atUs, nodes, sent, isAgreed } = snapshot
    return {
      atUs,
      said: nameNoOps(said),
      performed: this.#performed.length,
      proposed: this.#performed.flatMap((action) => (action.type === 'propose' ? action.value : [])),
      nodes: nodes.map((state) => viewOf(this.#scenario, state)),
      apart: this.#performed.findLast((action) => action.type === 'partition')?.apart ?? [],
      at,
      delivered: [],
      lost: [],
      inFlight: this.#traffic.inFlight(sent, atUs),
      verdict: isAgreed ? { tone: 'open', said: sentences.agreedSoFar } : this.#verdict(false),
    }
  }

  /** The honest nodes that lack a proposed value, or a no-op that another node has decided. */
  #behind(): readonly NodeId[] {
    const { nodes, liars } = this.#cluster
    const waiting = this.#cluster.waiting()
    if (!hasLog(this.#scenario.protocol)) return waiting
    return nodes.filter(
      (node) => waiting.includes(node) || !(liars.includes(node) || this.#checker.isComplete(node)),
    )
  }

  /** A story repairs its fault before it ends. A reader may not, so nodes can also be left waiting. */
  #finalVerdict(): Verdict {
    if (this.#checker.disagreement !== undefined) return this.#verdict(false)
    const behind = this.#behind()
    if (behind.length === 0) return this.#verdict(this.#cluster.isAgreed())
    return { tone: 'warn', said: sentences.waiting(nameNodes(behind, this.#cluster, [])) }
  }

  #verdict(isAgreed: boolean): Verdict {
    return { tone: isAgreed ? 'good' : 'bad', said: this.#cluster.verdict(isAgreed) }
  }
}
