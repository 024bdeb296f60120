import type { NodeId } from '../../../../foundation/ids.ts'
import type { Words } from '../../../../protocols/story/story.ts'
import { lostAtOnce } from './narrations/narrate-loss.ts'
import type { Sentence } from './narrations/narration.ts'
import { allOthers, type Cast, nameNodes } from './node-names.ts'
import type { Envelope } from './traffic.ts'

/** One thing that a node did, or the loss of one of its messages. */
export interface Fact {
  readonly kind: 'local' | 'send' | 'loss'
  readonly sentence: Sentence
  readonly node?: NodeId
  readonly envelope?: Envelope
}

export interface Composed {
  readonly said: Words
  readonly facts: readonly Fact[]
}

/**
 * Merges simultaneous facts into few sentences. A sentence claims that each of its nodes sent each of its values to
 * each of its receivers, so facts are merged only if every such combination occurred.
 */
export function composeSentences(facts: readonly Fact[], cast: Cast): Composed[] {
  const byValue = merge(
    facts.map((fact) => [fact]),
    ([fact]) => [fact!.node, fact!.sentence.what],
  )
  const byNode = merge(byValue, (group) => [group[0]!.node, receiversOf(group)])
  const sentences = merge(byNode, (group) => [
    valuesOf(group),
    isBroadcast(group, cast) || receiversOf(group),
    receiversOf(unreachable(group)),
  ])
  const rank = ([fact]: readonly Fact[]): number => (fact!.sentence.isConclusion ? 1 : 0)
  return sentences
    .sort((a, b) => rank(a) - rank(b))
    .map((group) => ({ said: fill(group, cast), facts: group }))
}

/** Concatenates the groups that have the same template and the same key. */
function merge(groups: readonly Fact[][], keyOf: (group: readonly Fact[]) => unknown): Fact[][] {
  const merged = new Map<string, Fact[]>()
  for (const group of groups) {
    const key = JSON.stringify([group[0]!.sentence.en, keyOf(group)])
    merged.getOrInsert(key, []).push(...group)
  }
  return [...merged.values()]
}

const distinct = (nodes: readonly NodeId[]): NodeId[] => [...new Set(nodes)].sort((a, b) => a - b)
const nodesOf = (group: readonly Fact[]): NodeId[] => distinct(group.flatMap(({ node }) => node ?? []))
const receiversOf = (group: readonly Fact[]): NodeId[] =>
  distinct(group.flatMap(({ envelope }) => envelope?.route[1] ?? []))
const unreachable = (group: readonly Fact[]): Fact[] =>
  group.filter(({ kind, envelope }) => kind === 'send' && envelope!.loss !== undefined)

function valuesOf(group: readonly Fact[]): Words[] {
  const values = group.flatMap(({ sentence }) => sentence.what ?? [])
  return [...new Map(values.map((value) => [value.en, value])).values()]
}

function isBroadcast(group: readonly Fact[], { nodes }: Cast): boolean {
  return receiversOf(group.filter(({ node }) => node === group[0]!.node)).length === nodes.length - 1
}

function fill(group: readonly Fact[], cast: Cast): Words {
  const { kind, sentence } = group[0]!
  const receivers = receiversOf(group)
  const who = nameNodes(
    nodesOf(group),
    cast,
    kind === 'send' && sentence.en.includes('WHOM') ? receivers : [],
  )
  const whom = isBroadcast(group, cast) ? allOthers : nameNodes(receivers, cast, [])
  const losses = (['receiver-down', 'partition'] as const).flatMap((cause) => {
    const missed = receiversOf(unreachable(group).filter(({ envelope }) => envelope!.loss!.cause === cause))
    return missed.length === 0 ? [] : lostAtOnce(nameNodes(missed, cast, []), cause)
  })
  const inLanguage = (language: keyof Words, and: string): string => {
    const what = valuesOf(group).map((value) => value[language])
    const parts = { WHOM: whom[language], WHO: who[language], WHAT: what.join(and) }
    // One pass, because a reader's value can spell a placeholder.
    const text = sentence[language].replace(/WHOM|WHO|WHAT/g, (name) => parts[name as keyof typeof parts])
    return [text[0]!.toUpperCase() + text.slice(1), ...losses.map((loss) => loss[language])].join(' ')
  }
  return { en: inLanguage('en', ' and '), ko: inLanguage('ko', ', ') }
}
