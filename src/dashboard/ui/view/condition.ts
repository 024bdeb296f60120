import type { ClusterHealth } from '../../../server/observer/dashboard-state.ts'
import { momentsOf, type NodeHistory, type NodeMoment, roleOf } from './histories.ts'
import { en, type Messages } from './messages/en.ts'
import type { Troubled } from './messages/troubled.ts'
import { NO_OUTAGE, type Outage } from './partitions.ts'

/**
 * `well`: healthy. `going-on`: degraded; writes are accepted, but a node or a partition is missing. `electing`: an
 * election is in progress. `stopped`: there is no majority, or a keyspace is unavailable.
 */
export type Level = 'well' | 'going-on' | 'electing' | 'stopped'

export interface Condition {
  readonly level: Level
  /** A one-sentence summary of the condition. */
  readonly headline: string
  /** The consequences for the cluster's users. */
  readonly meaning: string
  readonly leader: number | undefined
  readonly term: number | undefined
  /** Groups of running nodes that can reach each other, largest first. */
  readonly groups: readonly (readonly number[])[]
  readonly voters: readonly number[]
  /** The number of votes that a leader needs. */
  readonly needed: number
  /** Set if the headline counts the warnings, of which the nodes keep no history. */
  readonly isAboutWarnings?: true
}

/**
 * Computes the cluster's health at one point in time. `outage` describes the unavailable data partitions. Pass
 * `unknown` for a past time, because nodes keep no history of them.
 */
export function conditionOf(
  moments: readonly NodeMoment[],
  voters: readonly number[],
  { condition: messages, keyspaces }: Messages,
  outage: Outage | 'unknown' = NO_OUTAGE,
): Condition {
  const nodes = moments.map(({ node }) => node)
  // Ignore voters that joined after this moment.
  const known = voters.filter((node) => nodes.includes(node))
  const members = known.length > 0 ? known : nodes
  const needed = Math.floor(members.length / 2) + 1
  const groups = groupsOf(moments)
  const main = groups.find((group) => votes(group, members) >= needed) ?? []
  const leaders = moments
    .filter((moment) => main.includes(moment.node) && roleOf(moment) === 'leader')
    .toSorted((a, b) => b.state!.term - a.state!.term)
  const [leader] = leaders
  const common = { leader: leader?.node, term: leader?.state?.term, groups, voters: members, needed }
  const away = missingNodes(moments, main.length > 0 ? main : (groups[0] ?? []))
  const missing = away.length === 0 ? '' : messages.missing(away)
  const { unled, absent } = outage === 'unknown' ? NO_OUTAGE : outage
  const down = sentences(
    unled.length === 0 ? '' : keyspaces.unled(unled),
    absent === 0 ? '' : keyspaces.absent(absent),
  )
  const also = sentences(missing && `${missing}.`, down)

  if (main.length === 0) {
    const most = Math.max(0, ...groups.map((group) => votes(group, members)))
    const headline = moments.length === 0 ? messages.unknown : messages.stopped
    const meaning = sentences(
      messages.reached(most, members.length, needed),
      missing && `${missing}.`,
      messages.needsMajority,
    )
    return { ...common, level: 'stopped', headline, meaning }
  }
  if (leader === undefined) {
    return {
      ...common,
      level: 'electing',
      headline: messages.electing,
      meaning: sentences(messages.waits, also),
    }
  }
  const leads = messages.leads(leader.node, leader.state!.term)
  if (missing === '') {
    const level = down === '' ? 'well' : 'going-on'
    return { ...common, level, headline: messages.well(moments.length), meaning: sentences(down, leads) }
  }
  const serve = outage === 'unknown' ? messages.majority : down === '' ? messages.serve : messages.serveRest
  const meaning = sentences(down, serve(main.length), leads)
  return { ...common, level: 'going-on', headline: missing, meaning }
}

/** Adds the health of the keyspaces to the condition of the nodes. A missing leader is the greater problem. */
export function withHealth(
  nodes: Condition,
  health: ClusterHealth | undefined,
  { replicas: messages, access: accessMessages }: Messages,
): Condition {
  if (health === undefined || nodes.level === 'electing') return nodes
  const { access = [] } = health
  if (nodes.leader === undefined) {
    const writable = access
      .filter(({ kind, through }) => kind !== 'system' && through.some(({ writes }) => writes !== 'none'))
      .map(({ name }) => name)
    return writable.length === 0
      ? nodes
      : { ...nodes, meaning: sentences(nodes.meaning, accessMessages.stillWritten(writable)) }
  }
  const namesIn = (wanted: string): string[] =>
    health.keyspaces.filter(({ state }) => state === wanted).map(({ name }) => name)
  const [unavailable, weakened] = [namesIn('unavailable'), namesIn('under-replicated')]
  const healing = sentences(
    health.dead.length > 0 ? messages.dead(health.dead) : '',
    health.maintenance ? messages.maintenance : '',
  )
  if (unavailable.length > 0) {
    const meaning = sentences(`${nodes.headline}.`, messages.othersServed, healing)
    const isPartial = access.some(
      ({ name, through }) =>
        unavailable.includes(name) &&
        through.some(({ writes, reads }) => writes !== 'none' || reads !== 'none'),
    )
    const headline = isPartial ? messages.partlyUnavailable : messages.unavailable
    return { ...nodes, level: 'stopped', headline: headline(unavailable), meaning }
  }
  const meaning = sentences(nodes.meaning, healing)
  const lagging = [...new Set(health.catching_up?.map(({ node }) => node))]
  if (lagging.length > 0) {
    const problem = messages.catchingUp(lagging)
    return nodes.level === 'well'
      ? { ...nodes, level: 'going-on', headline: problem, meaning: sentences(messages.stopNoOther, meaning) }
      : { ...nodes, meaning: sentences(meaning, `${problem}.`) }
  }
  if (weakened.length === 0) return { ...nodes, meaning }
  const problem = messages.underReplicated(weakened)
  return nodes.level === 'well'
    ? { ...nodes, level: 'going-on', headline: problem, meaning }
    : { ...nodes, meaning: sentences(meaning, `${problem}.`) }
}

/** A cluster with warnings is not shown as healthy. Any present problem is the greater one. */
export function withWarnings(
  present: Condition,
  count: number,
  headline: (count: number) => string,
): Condition {
  if (count === 0 || present.level !== 'well') return present
  return { ...present, level: 'going-on', headline: headline(count), isAboutWarnings: true }
}

const sentences = (...all: readonly string[]): string => all.filter((text) => text !== '').join(' ')

/** When the current condition started: the last time that the headline changed. */
export function conditionSince(
  histories: readonly NodeHistory[],
  voters: readonly number[],
  atMs: number,
): number | undefined {
  const headlineAt = (ms: number): string => conditionOf(momentsOf(histories, ms), voters, en).headline
  const now = headlineAt(atMs)
  const changes = histories
    .flatMap(({ lives, states }) => [...lives, ...states].map(({ at_ms }) => at_ms))
    .filter((ms) => ms <= atMs)
    .toSorted((a, b) => b - a)
  let since: number | undefined
  for (const ms of new Set(changes)) {
    if (headlineAt(ms) !== now) return since
    since = ms
  }
  return since
}

/**
 * Explains in one sentence why a minority has no leader, and names its former leader if it had one.
 */
export function whyMinorityStopped(
  histories: readonly NodeHistory[],
  { groups, needed, voters }: Condition,
  atMs: number,
  { condition: messages }: Messages,
): string | undefined {
  const minority = groups.findLast((group) => votes(group, voters) < needed && votes(group, voters) > 0)
  if (minority === undefined || groups.length < 2) return undefined
  const reached = [votes(minority, voters), voters.length, needed] as const
  const led = minority.find((node) => ledBefore(histories.find((history) => history.node === node)!, atMs))
  return led === undefined
    ? messages.cannotElect(minority, ...reached)
    : messages.steppedDown(led, ...reached)
}

/** Whether, as of `atMs`, the node has stepped down as leader, either in its current term or on entering that term. */
function ledBefore({ states }: NodeHistory, atMs: number): boolean {
  const past = states.filter(({ at_ms }) => at_ms <= atMs)
  const now = past.at(-1)
  if (now === undefined || now.state === 'leader') return false
  const before = past.findLast(({ state, term }) => state === 'leader' || term < now.term)
  return before?.state === 'leader'
}

const votes = (group: readonly number[], voters: readonly number[]): number =>
  group.filter((node) => voters.includes(node)).length

/** The connected components of the running nodes. */
function groupsOf(moments: readonly NodeMoment[]): number[][] {
  const left = moments.filter(({ life, state }) => life === 'running' && state !== undefined)
  const groups: NodeMoment[][] = []
  while (left.length > 0) {
    const group = [left.shift()!]
    for (const member of group) {
      for (const other of left.filter((other) => reach(member, other))) {
        left.splice(left.indexOf(other), 1)
        group.push(other)
      }
    }
    groups.push(group)
  }
  return groups
    .map((group) => group.map(({ node }) => node).toSorted((a, b) => a - b))
    .toSorted((a, b) => b.length - a.length)
}

/** Whether both nodes are running and neither reports the other as unreachable. */
export const reach = (a: NodeMoment, b: NodeMoment): boolean =>
  a.life === 'running' &&
  b.life === 'running' &&
  !(a.state?.unreachable.includes(b.node) || b.state?.unreachable.includes(a.node))

function missingNodes(moments: readonly NodeMoment[], main: readonly number[]): Troubled[] {
  return (['dead', 'paused', 'silent', 'starting', 'cut'] as const).flatMap((trouble) => {
    const nodes = moments
      .filter(({ node, life }) => !main.includes(node) && (life === 'running' ? 'cut' : life) === trouble)
      .map(({ node }) => node)
    return nodes.length === 0 ? [] : [{ trouble, nodes }]
  })
}
