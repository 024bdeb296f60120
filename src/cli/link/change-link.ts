import { randomBytes } from 'node:crypto'
import { hasCode } from '../../blocks/core/classify-error.ts'
import { errorText } from '../../blocks/core/error-text.ts'
import { createdKeyspaces } from '../../blocks/keyspace/create-keyspace.ts'
import {
  deleteLink,
  forgetDeletions,
  forgetRanks,
  getLink,
  putLink,
  type StoredLink,
} from '../../blocks/link/admin.ts'
import { readLinks } from '../../blocks/link/inspect.ts'
import type { Link } from '../../blocks/link/link-rows.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { pausedLink } from '../../ports/key-value/restore-markers.ts'
import { type CommandContext, say } from '../command-context.ts'
import { inSteps } from '../in-steps.ts'
import { LinkedClusters, type NamedCluster, type Pair, type PairOptions } from './linked-clusters.ts'

interface ChangeOptions extends PairOptions {
  readonly conflicts?: Link['conflicts']
  readonly force?: true
}

/** One of the two clusters of a replication link, with that cluster's stored record of the link. */
interface Side extends StoredLink {
  readonly cluster: NamedCluster
  readonly store: KeyValueStore
}

export async function createLink(context: CommandContext, pair: Pair, options: ChangeOptions): Promise<void> {
  const { keyspace, timeoutMs, conflicts = 'newest' } = options
  const [one, other] = pair
  if (conflicts !== 'newest' && !pair.some(({ name }) => conflicts === `prefer:${name}`)) {
    const advice = `use newest, prefer:${one.name} or prefer:${other.name}`
    throw new DureError('invalid', `--conflicts is ${JSON.stringify(conflicts)}: ${advice}`)
  }
  await using clusters = new LinkedClusters(context, pair, options)
  const sides = await readSides(clusters, pair, options)
  for (const { store, cluster } of sides) {
    if (!(await createdKeyspaces(store, { timeoutMs })).has(keyspace)) continue
    const advice = 'only ordinary keyspaces can be linked'
    throw new DureError(
      'unsupported',
      `${keyspace} of ${cluster.name} was created with dure keyspace create: ${advice}`,
    )
  }
  const others: Link[] = []
  for (const [{ store, cluster }, peer] of bothWays(sides)) {
    const links = (await readLinks(store, { timeoutMs })).filter((link) => link.keyspace === keyspace)
    if (links.some((link) => link.own === peer.cluster.name && link.other === cluster.name)) {
      const found = `the cluster given as ${cluster.name} already replicates ${keyspace} as ${peer.cluster.name}`
      throw new DureError('invalid', `${found}: check the names and addresses`)
    }
    if (links.length === 0) await forgetDeletions(store, keyspace, { timeoutMs })
    others.push(...links.filter((link) => link.other !== peer.cluster.name))
  }
  const isNew = sides.every(({ link }) => link === undefined)
  if (isNew && others.length === 0)
    for (const { store } of sides) await forgetRanks(store, keyspace, { timeoutMs })
  await connectSides(context, clusters, sides, { ...options, conflicts })
  // This is only a warning, because the rule of a keyspace is changed one link at a time.
  const created = { own: one.name, other: other.name, conflicts }
  for (const link of others.filter((link) => contradicts(link, created) || contradicts(created, link))) {
    const found = `the link of ${link.own} and ${link.other} uses ${link.conflicts}, so either rule may decide a conflict`
    say(
      context,
      `${context.styles.stderr('warn', 'warning')}  ${found}: create all links of ${keyspace} with one rule`,
    )
  }
}

type LinkRule = Pick<Link, 'own' | 'other' | 'conflicts'>

/** Whether `link` ignores the preference of `rule`. A link between two other clusters passes it on with `newest`. */
function contradicts(link: LinkRule, rule: LinkRule): boolean {
  const preferred = rule.conflicts.split(':')[1]
  if (preferred === undefined) return false
  return link.conflicts !== ([link.own, link.other].includes(preferred) ? rule.conflicts : 'newest')
}

export async function resumeLink(context: CommandContext, pair: Pair, options: ChangeOptions): Promise<void> {
  await using clusters = new LinkedClusters(context, pair, options)
  const sides = await readSides(clusters, pair, options)
  const { conflicts } = requireLink(sides[0], pair[1], options)
  requireLink(sides[1], pair[0], options)
  await connectSides(context, clusters, sides, { ...options, conflicts })
}

export async function pauseLink(context: CommandContext, pair: Pair, options: ChangeOptions): Promise<void> {
  await using clusters = new LinkedClusters(context, pair, options)
  const side = await readSide(clusters, pair, options)
  await writeLink(side, pausedLink(requireLink(side, pair[1], options), 'operator'), options)
  const what = `${options.keyspace} is not replicated between ${pair[0].name} and ${pair[1].name} until dure link resume`
  say(context, `${context.styles.stderr('warn', 'paused')}  ${what}`)
}

export async function removeLink(context: CommandContext, pair: Pair, options: ChangeOptions): Promise<void> {
  const { keyspace, timeoutMs } = options
  await using clusters = new LinkedClusters(context, pair, options)
  let existed = false
  for (const [own, other] of bothWays(pair)) {
    const store = await clusters.connect(own)
    if (await inSteps(deleteLink(store, { keyspace, other: other.name }, { timeoutMs }))) existed = true
  }
  if (!existed)
    return say(context, `there is no such link of ${keyspace}: check --keyspace and dure link list`)
  say(context, `${context.styles.stderr('good', 'done')}  ${keyspace} is no longer replicated`)
}

const bothWays = <Item>([one, other]: readonly [Item, Item]) =>
  [
    [one, other],
    [other, one],
  ] as const

async function readSides(clusters: LinkedClusters, pair: Pair, options: ChangeOptions) {
  const [forth, back] = bothWays(pair)
  return [await readSide(clusters, forth, options), await readSide(clusters, back, options)] as const
}

async function readSide(
  clusters: LinkedClusters,
  [cluster, other]: Pair,
  { keyspace, timeoutMs }: ChangeOptions,
): Promise<Side> {
  const store = await clusters.connect(cluster)
  return { cluster, store, ...(await getLink(store, { keyspace, other: other.name }, { timeoutMs })) }
}

function requireLink({ link, cluster }: Side, other: NamedCluster, { keyspace }: ChangeOptions): Link {
  if (link !== undefined) return link
  const advice = 'check --keyspace and dure link list, or use dure link create'
  throw new DureError('invalid', `${cluster.name} has no link of ${keyspace} with ${other.name}: ${advice}`)
}

const hasOnlyStampedWrites = ({ link }: Side): boolean =>
  link === undefined || link.isStampedFromStart === true

const isRestored = ({ link }: Side): boolean => link?.paused?.by === 'restore'

/** Writes the record of an active link to both clusters. After an error, the command can safely be repeated. */
async function connectSides(
  context: CommandContext,
  clusters: LinkedClusters,
  sides: readonly [Side, Side],
  options: ChangeOptions & Pick<Link, 'conflicts'>,
): Promise<void> {
  const { keyspace, conflicts } = options
  const isStampedFromStart = sides.every(hasOnlyStampedWrites)
  const [one, other] = sides
  const isSamePair =
    sides.every((side) => side.link !== undefined && !isRestored(side)) &&
    one.link?.generation === other.link?.generation
  for (const [copy, peer] of bothWays(sides)) {
    if (!isSamePair && !options.force) await requireOriginalGone(context, clusters, [copy, peer], options)
  }
  const generation = isSamePair ? one.link?.generation : randomBytes(6).toString('hex')
  for (const [own, peer] of bothWays(sides)) {
    const link: Link = {
      keyspace,
      own: own.cluster.name,
      other: peer.cluster.name,
      addresses: clusters.addressesOf(peer.cluster),
      conflicts,
      generation,
      ...(isStampedFromStart && { isStampedFromStart }),
      restoredVersion: own.link?.restoredVersion,
      otherRestoredVersion: peer.link?.restoredVersion,
    }
    await inSteps(writeLink(own, link, options))
    if (own.link === undefined) await inSteps(refuseSelfLink(peer, link, options))
  }
  const { stderr } = context.styles
  const winner = conflicts === 'newest' ? 'the later write' : `the write of ${conflicts.split(':')[1]}`
  const names = `${one.cluster.name} and ${other.cluster.name}`
  say(
    context,
    `${stderr('good', 'done')}  ${names} replicate ${keyspace} to each other; in a conflict ${winner} wins`,
  )
  for (const [{ cluster }, peer] of bothWays(sides).filter(([side]) => isRestored(side))) {
    const [copy, live] = [cluster.name, peer.cluster.name]
    const effect = `Values from the backup do not overwrite newer values in ${live}. What was written or deleted in ${copy} since the restore is copied to ${live}`
    say(context, `${stderr('warn', 'note')}  ${copy} was restored, so all keys are compared again. ${effect}`)
  }
}

/** A cluster has many addresses, so a link to itself is recognized by finding its new record on the other side. */
async function refuseSelfLink({ store }: Side, link: Link, { timeoutMs }: ChangeOptions): Promise<void> {
  if ((await getLink(store, link, { timeoutMs })).link?.generation !== link.generation) return
  await deleteLink(store, link, { timeoutMs })
  throw new DureError('invalid', `${link.own} and ${link.other} are the same cluster: check their addresses`)
}

/**
 * Throws if `copy` was restored from the backup of a cluster that is still running and linked with `peer`. Such a
 * restore is probably a rehearsal, and must not take over the original cluster's replication link.
 */
async function requireOriginalGone(
  context: CommandContext,
  clusters: LinkedClusters,
  [copy, peer]: readonly [Side, Side],
  options: ChangeOptions,
): Promise<void> {
  // Check only if `copy` was restored from a backup and `peer` was not. Linking two restored clusters is allowed.
  if (copy.link?.restoredVersion === undefined || peer.link === undefined || isRestored(peer)) return
  const { name } = copy.cluster
  const { addresses } = peer.link.paused ?? peer.link
  const advice = `Stop it first. --force disconnects it, and copies what was changed in the restored copy to ${peer.cluster.name}`
  let original: Side
  try {
    original = await readSide(clusters, [{ name, addresses }, peer.cluster], options)
  } catch (cause) {
    if (!hasCode(cause, 'unavailable') && !hasCode(cause, 'timeout')) {
      const found = `cannot tell whether the original ${name} still runs at ${addresses} (${errorText(cause)})`
      throw new DureError('invalid', `${found}. ${advice}`, { cause })
    }
    return say(context, `the original ${name} does not answer at ${addresses}: the restored copy replaces it`)
  }
  if (original.link === undefined || isRestored(original)) return
  if (original.link.generation !== peer.link.generation) return
  const found = `this ${name} is a restored copy, and the ${name} that ${peer.cluster.name} is linked with still runs at ${addresses}`
  throw new DureError('invalid', `${found}. ${advice}`)
}

async function writeLink(side: Side, link: Link, { timeoutMs }: ChangeOptions): Promise<void> {
  if (await putLink(side.store, side, link, { timeoutMs })) return
  throw new DureError('comparison-failed', `the link was changed in ${link.own} meanwhile: run this again`)
}
