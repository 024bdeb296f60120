import type { NodeId } from '../../../../foundation/ids.ts'
import type { StoryStep, Words } from '../../../../protocols/story/story.ts'
import { composeSentences, type Fact } from './compose-sentences.ts'
import { LeadingNode } from './leading-node.ts'
import { lostInFlight } from './narrations/narrate-loss.ts'
import type { Narration, Sentence } from './narrations/narration.ts'
import type { Cast } from './node-names.ts'
import { type Envelope, type Route, Traffic } from './traffic.ts'

export interface RecordedStep {
  readonly step: StoryStep
  readonly atUs: number
  /** The messages that the sentence describes, and that were not known to be lost at that time. */
  readonly sent: readonly Envelope[]
  readonly lost: readonly Envelope[]
}

/**
 * Turns the events of a simulation into steps. A step describes one instant: a message is narrated when it is sent, and
 * its loss as soon as that is certain.
 */
export class StoryRecorder<Message extends object> {
  readonly traffic: Traffic = new Traffic()
  readonly leader: LeadingNode = new LeadingNode()
  readonly #cast: Cast
  readonly #narration: Narration<Message, never>
  readonly #nowUs: () => number
  readonly #steps: RecordedStep[] = []
  readonly #has = new Map<NodeId, readonly string[]>()
  /** The sends that were narrated since the last action. Nodes retransmit messages, but each is mentioned only once. */
  readonly #said = new Set<string>()
  readonly #explained = new Set<string>()
  readonly #narrated = new Set<Envelope>()
  #facts: Fact[] = []
  #instantUs = 0

  constructor(cast: Cast, narration: Narration<Message, never>, nowUs: () => number) {
    this.#cast = cast
    this.#narration = narration
    this.#nowUs = nowUs
    for (const said of narration.introduction ?? []) this.#addStep(said, [])
  }

  sent(route: Route, message: Message): void {
    this.#advance()
    this.#noteLeader(route[0], message)
    const envelope = this.traffic.sent(route, message, this.#instantUs)
    const sentence = this.#narration.say(message)
    if (sentence !== undefined) this.#facts.push({ kind: 'send', sentence, node: route[0], envelope })
  }

  /** Returns false if the message was dropped, and so must not reach its receiver. */
  arrived(route: Route, message: Message): boolean {
    this.#advance()
    return this.traffic.arrived(route, message, this.#instantUs)
  }

  /** Returns false if the message is not in flight. */
  drop(id: number): boolean {
    this.#advance()
    const envelope = this.traffic.drop(id, this.#instantUs)
    if (envelope !== undefined) this.#tellLoss(envelope)
    return envelope !== undefined
  }

  /** Records the state to display for a node. */
  has(node: NodeId, has: readonly string[]): void {
    this.#advance()
    this.#has.set(node, has)
  }

  /** Narrates something other than a message. */
  tell(sentence: Sentence, node?: NodeId): void {
    this.#advance()
    this.#facts.push({ kind: 'local', sentence, ...(node !== undefined && { node }) })
  }

  /** Ends the current step. All events that are due must have run, because a message that is overdue counts as lost. */
  settle(): void {
    this.#advance()
    this.#tellLosses(Math.floor(this.#nowUs()))
    this.#endInstant()
  }

  /** Lets earlier sends be narrated again, because the situation has changed. */
  allowRepeats(): void {
    this.#said.clear()
  }

  steps(): readonly RecordedStep[] {
    this.#advance()
    this.#endInstant()
    return this.#steps
  }

  #noteLeader(sender: NodeId, message: Message): void {
    const { takeover } = this.#narration
    const before = this.leader.node
    this.leader.saw(sender, this.#narration.leads(message))
    if (takeover === undefined || before === undefined || before === this.leader.node) return
    if (this.traffic.isRunning(before)) this.tell({ ...takeover, isConclusion: true }, sender)
  }

  #advance(): void {
    const nowUs = Math.round(this.#nowUs())
    if (nowUs === this.#instantUs) return
    this.#tellLosses(this.#instantUs)
    this.#endInstant()
    this.#tellLosses(nowUs - 1)
    this.#moveTo(nowUs)
  }

  #moveTo(atUs: number): void {
    if (atUs <= this.#instantUs) return
    this.#endInstant()
    this.#instantUs = atUs
  }

  #tellLosses(untilUs: number): void {
    for (const envelope of this.traffic.takeOverdue(untilUs)) {
      if (!this.#narrated.has(envelope)) continue
      this.#moveTo(envelope.dueUs)
      this.#tellLoss(envelope)
    }
  }

  #tellLoss(envelope: Envelope): void {
    const sentence = lostInFlight(this.#narration.name(envelope.message as Message), envelope.loss!.cause)
    this.#facts.push({ kind: 'loss', sentence, node: envelope.route[0], envelope })
  }

  #endInstant(): void {
    for (const { said, facts } of composeSentences(this.#facts, this.#cast)) {
      const { kind, sentence } = facts[0]!
      if (kind === 'send' && this.#said.has(said.en)) continue
      this.#said.add(said.en)
      this.#addStep(said, facts)
      const { explanation } = sentence
      if (explanation === undefined || this.#explained.has(explanation.en)) continue
      this.#explained.add(explanation.en)
      this.#addStep(explanation, [])
    }
    this.#facts = []
  }

  #addStep(said: Words, facts: readonly Fact[]): void {
    const envelopes = facts.flatMap(({ envelope }) => envelope ?? [])
    const sent = envelopes.filter(({ loss }) => loss === undefined)
    const lost = envelopes.filter(({ loss }) => loss !== undefined)
    for (const envelope of sent) this.#narrated.add(envelope)
    const step: StoryStep = {
      atMs: Math.round(this.#instantUs / 1_000),
      said,
      messages: routesOf(sent),
      lost: routesOf(lost),
      at: [...new Set(facts.flatMap(({ kind, node }) => (kind === 'local' ? (node ?? []) : [])))],
      apart: this.traffic.apart,
      leader: this.leader.node ?? null,
      nodes: this.#cast.nodes.map((node) => {
        return { node, isRunning: this.traffic.isRunning(node), has: this.#has.get(node) ?? [] }
      }),
    }
    this.#steps.push({ step, atUs: this.#instantUs, sent, lost })
  }
}

const routesOf = (envelopes: readonly Envelope[]): Route[] => [
  ...new Map(envelopes.map(({ route }) => [route.join(), route])).values(),
]
