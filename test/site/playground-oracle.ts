// Reads the English sentences of a run as a reader would, and compares them with the nodes and with a tap on the wire.
import type { NodeView } from '../../docs/.vitepress/figures/playground/node-view.ts'
import { type Frame, recordRun } from '../../docs/.vitepress/figures/playground/record-run.ts'
import type { Scenario } from '../../docs/.vitepress/figures/playground/scenario.ts'
import { MESSAGE_MS, type Route } from '../../src/proof/simulation/agreement/stories/traffic.ts'

const MESSAGE_US = MESSAGE_MS * 1_000
const NODES = String.raw`(?:[Nn]odes? \d(?:(?:, | and )\d)*|[Aa]ll others|[Aa]ll nodes)`
const SENDS =
  /^(?:\(Byzantine\) )?(?:sent|asked|told|requested|proposed|voted|granted|refused|rejected|acknowledged|responded|promised|accepted|reported|announced|lied|held a quorum|timed out.*(?:requested|sent)|had not voted)/

interface Tapped {
  readonly from: number
  readonly to: number
  /** The message without its receiver, so that the copies of a broadcast are equal. */
  readonly content: string
  readonly sentUs: number
  hasArrived: boolean
}

interface Run {
  readonly frames: readonly Frame[]
  readonly wire: readonly Tapped[]
}

const contentOf = (message: object): string => JSON.stringify({ ...message, to: undefined })

/** Returns the sentences that are false, or that hide a loss. Each finding begins with the rule that it breaks. */
export function checkNarration(scenario: Scenario): string[] {
  const wire: Tapped[] = []
  const frames = recordRun(scenario, {
    onSent([from, to]: Route, message, atUs) {
      wire.push({ from, to, content: contentOf(message), sentUs: Math.round(atUs), hasArrived: false })
    },
    onReceived([from, to]: Route, message, atUs) {
      const sentUs = Math.round(atUs) - MESSAGE_US
      const content = contentOf(message)
      wire.findLast(
        (each) =>
          !each.hasArrived &&
          each.sentUs === sentUs &&
          each.from === from &&
          each.to === to &&
          each.content === content,
      )!.hasArrived = true
    },
  })
  const run = { frames, wire }
  return frames.flatMap((frame, step) =>
    [
      ...checkSend(frame, run),
      ...checkLoss(frame, run),
      ...checkState(frame),
      ...checkLeaders(frame, frames[step - 1], run, scenario),
    ].map((rule) => `${rule}, at step ${step}: ${frame.said.en}`),
  )
}

/** `all others` means all but `others`. */
function read(phrase: string, { nodes }: Frame, others: readonly number[] = []): number[] {
  if (/\d/.test(phrase)) return phrase.match(/\d/g)!.map(Number)
  return nodes.map(({ node }) => node).filter((node) => /all nodes/i.test(phrase) || !others.includes(node))
}

/** The subject of a sentence, what it says of it, and the nodes that it names as receivers and as unreachable. */
function parse(frame: Frame): {
  subjects: number[]
  claim: string
  object: string | undefined
  missed: number[]
} {
  const [sentence, ...losses] = frame.said.en.split(' This does not reach ')
  const [, subject, claim = ''] = new RegExp(`^(${NODES}),? (.*)`).exec(sentence!) ?? []
  const object = new RegExp(NODES).exec(claim)?.[0]
  const subjects = subject === undefined ? [] : read(subject, frame, object?.match(/\d/g)?.map(Number))
  return { subjects, claim, object, missed: losses.flatMap((loss) => read(loss, frame)) }
}

function* checkSend(frame: Frame, run: Run): Generator<string> {
  const { subjects, claim, object, missed } = parse(frame)
  if (!SENDS.test(claim)) {
    if (frame.sent.length > 0) yield 'the oracle does not know this send'
    return
  }
  const contents = [...frame.sent, ...frame.lost].map(({ message }) => contentOf(message))
  for (const from of subjects) {
    if (frame.nodes[from - 1]!.role === 'down') yield 'a crashed node sends'
    const sent = run.wire.filter(
      (each) => each.from === from && each.sentUs === frame.atUs && contents.includes(each.content),
    )
    const receivers = object === undefined ? sent.map(({ to }) => to) : read(object, frame, [from])
    if (sent.length === 0 || receivers.some((to) => !sent.some((each) => each.to === to)))
      yield 'no such message is sent now'
    for (const message of sent.filter(({ to }) => receivers.includes(to))) {
      if (missed.includes(message.to) && message.hasArrived) yield 'a lost message arrives'
      if (!missed.includes(message.to) && isLostSilently(message, run)) yield 'a loss is not named'
    }
  }
}

function lossesIn(frame: Frame): (readonly [number, number])[] {
  const [, from, to] =
    new RegExp(`^The .* from (${NODES}).* to (${NODES}).* was (?:lost|dropped)`).exec(frame.said.en) ?? []
  if (from === undefined) return []
  return read(from, frame, to!.match(/\d/g)?.map(Number)).flatMap((sender) =>
    read(to!, frame, [sender]).map((receiver) => [sender, receiver] as const),
  )
}

function isLostSilently({ from, to, sentUs, hasArrived }: Tapped, { frames }: Run): boolean {
  const dueUs = sentUs + MESSAGE_US
  if (hasArrived || dueUs >= frames.at(-1)!.atUs) return false
  return !frames.some(
    (frame) =>
      frame.atUs >= sentUs &&
      frame.atUs <= dueUs &&
      lossesIn(frame).some((route) => route[0] === from && route[1] === to),
  )
}

function* checkLoss(frame: Frame, { wire }: Run): Generator<string> {
  for (const [from, to] of lossesIn(frame)) {
    const recent = wire.filter(({ sentUs }) => sentUs <= frame.atUs && sentUs >= frame.atUs - MESSAGE_US)
    if (!recent.some((each) => each.from === from && each.to === to && !each.hasArrived))
      yield 'no such message is lost'
    const isCut = frame.apart.some((node) => node === from) !== frame.apart.some((node) => node === to)
    if (frame.said.en.includes('in the partition') && !isCut) yield 'no partition separates these nodes'
  }
}

const valuesIn = (claim: string): string[] => [...claim.matchAll(/“(.*?)”/g)].map(([, value]) => value!)
const hasDecided = ({ entries }: NodeView, values: readonly string[]): boolean =>
  values.every((value) => entries.some((entry) => entry.value === value && entry.isDecided))

/** What each kind of sentence claims about the node that is its subject. */
const claims: readonly [RegExp, (node: NodeView, claim: string, frame: Frame) => boolean][] = [
  [/crashed/, ({ role }) => role === 'down'],
  [/^restarted/, ({ role }) => role !== 'down'],
  [/^became the leader/, ({ role }) => role === 'leader'],
  [/became (the leader of|a candidate in) term/, ({ term }, claim) => claim.includes(`term ${term},`)],
  [/became a candidate/, ({ role }) => role === 'candidate'],
  [/^stepped down|^returned to the follower role/, ({ role }) => role !== 'leader'],
  [/^marked|^committed “/, (node, claim) => hasDecided(node, valuesIn(claim))],
  [/(^|and )committed( anyway)?\.$/, (node) => hasDecided(node, ['committed'])],
  [/(^|and )aborted\.$/, (node) => hasDecided(node, ['aborted'])],
  [
    /a majority has stored/,
    (_, claim, { nodes }) =>
      valuesIn(claim).every(
        (value) =>
          nodes.filter(({ entries }) => entries.some((entry) => entry.value === value)).length >
          nodes.length / 2,
      ),
  ],
]

function* checkState(frame: Frame): Generator<string> {
  const { subjects, claim } = parse(frame)
  for (const [pattern, holds] of claims) {
    if (pattern.test(claim) && !subjects.every((node) => holds(frame.nodes[node - 1]!, claim, frame)))
      yield 'the state differs'
  }
}

/** In Raft, no node gains or loses the leadership, or an entry, without a sentence. */
function* checkLeaders(
  frame: Frame,
  previous: Frame | undefined,
  { frames }: Run,
  { protocol }: Scenario,
): Generator<string> {
  if (protocol !== 'raft' || previous === undefined) return
  const told = frames.filter(({ atUs }) => atUs === frame.atUs).map(parse)
  for (const { node, role, entries } of frame.nodes) {
    const before = previous.nodes[node - 1]!
    const isTold = (pattern: RegExp) =>
      told.some(({ subjects, claim }) => subjects.includes(node) && pattern.test(claim))
    if (
      (role === 'leader') !== (before.role === 'leader') &&
      !isTold(/became the leader|stepped down|crashed/)
    )
      yield 'a change of leader is not told'
    const hasLostEntry = before.entries.some(({ place, term }) => entries[place]?.term !== term)
    if (hasLostEntry && !isTold(/^overwrote/)) yield 'an overwritten entry is not told'
    const { subjects, claim } = parse(frame)
    const earlier = frames.findLast(({ atUs }) => atUs < frame.atUs)?.nodes[node - 1]?.entries ?? []
    const isKept = earlier.every(({ place, term }) => entries[place]?.term === term)
    if (subjects.includes(node) && claim.startsWith('overwrote') && isKept) yield 'no entry is overwritten'
  }
}
