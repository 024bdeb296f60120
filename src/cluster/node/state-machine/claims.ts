import { bytesFrom, concatBytes, utf8 } from '../../../foundation/bytes.ts'
import type { ClaimedRow } from '../../../ports/key-value/claim.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Table } from '../../storage/table/table.ts'
import type { ClaimCommand, CommandResult, RowOperation, SelectedCount } from '../../wire/command/command.ts'
import type { Keyspaces } from './catalog/keyspaces.ts'
import { destinationOf, selectRows, sourcesOf } from './commit/claim-selection.ts'
import { ComparedRows } from './commit/compared-rows.ts'
import type { LinkedKeyspaces } from './commit/linked-keyspaces.ts'
import { overlap, type TrackedKeyspaces } from './commit/tracked-keyspaces.ts'
import type { ChangeFeed } from './feed/change-feed.ts'
import type { Work } from './work.ts'

/**
 * The key prefixes of cluster configuration and protocol rows, which a claim (an atomic select-and-move of rows) must
 * not touch. Writes to these rows are authorized and audited by key and value, but a claim names only key ranges.
 */
const RESERVED_PREFIXES: readonly Uint8Array[] = [
  '+user',
  '+first-user',
  '+audit',
  '+keyspace',
  '+partitions',
  '+primary',
  '+copies',
  '+intent',
  '+reader',
  '+transaction',
  '+pause',
  '+sealed',
  '+shared',
  '+sharing',
].map((space) => utf8(`${space}\0`))

interface ClaimDependencies {
  readonly table: Table
  /** The map of all keyspaces. Only the system group has it; undefined in other groups. */
  readonly keyspaces: Keyspaces | undefined
  readonly tracked: TrackedKeyspaces | undefined
  readonly linked: LinkedKeyspaces | undefined
  /** Applies a put or delete in the same way as an operation of a commit. */
  readonly operate: (operation: RowOperation, version: Version, work: Work) => void
}

/**
 * Applies a claim command, which atomically selects rows and moves them to new keys. The result `elsewhere` tells the
 * client to emulate the claim with a range read and a commit.
 */
export function applyClaim(
  { table, keyspaces, tracked, linked, operate }: ClaimDependencies,
  command: ClaimCommand,
  work: Work,
): CommandResult {
  const refusal = keyspaces
    ? refusalOfClaim(keyspaces, [tracked, linked], command)
    : 'only the system group applies claims'
  if (refusal !== undefined) return { kind: 'elsewhere', message: refusal }
  const { hold, found } = new ComparedRows(table, command.comparisons)
  if (!hold) return { kind: 'comparison-failed', found }
  const { moves, counts } = selectRows(table, command)
  const version = versionFromNumber(work.index)
  const sources = sourcesOf(command)
  for (const { key, value, source } of moves) {
    operate({ kind: 'delete', key }, version, work)
    const labelled = concatBytes([command.label, value])
    operate({ kind: 'put', key: destinationOf(key, sources[source]!), value: labelled }, version, work)
  }
  if (moves.length > 0) {
    work.commits = true
    work.moved = { moves, sources }
  }
  return claimed(version, counts, moves)
}

/**
 * Returns a command's result in the form that its client session stores for retries. For a claim, that keeps only the
 * number of claimed rows, not their keys and values.
 */
export function withoutRows(result: CommandResult): CommandResult {
  if (result.kind !== 'claimed') return result
  const counts = result.selected.map(({ rows, mayHaveMore }) => ({ rowCount: rows.length, mayHaveMore }))
  return { kind: 'claim-applied', version: result.version, counts }
}

/**
 * Rebuilds the full result of a retried claim command by reading the claimed rows from the change feed. If the feed has
 * already dropped them, the result is returned unchanged.
 */
export function withRows(result: CommandResult, { label }: ClaimCommand, feed: ChangeFeed): CommandResult {
  if (result.kind !== 'claim-applied') return result
  const { version, counts } = result
  const rowCount = counts.reduce((sum, count) => sum + count.rowCount, 0)
  if (rowCount === 0) return claimed(version, counts, [])
  const index: number = version
  const [entry] = index > feed.compactedIndex ? feed.after(index - 1) : []
  if (entry?.index !== index) return result
  // The feed entry ends with a delete and a put for each claimed row. Deletions of expired keys come before those.
  const { changes } = entry
  const rows: ClaimedRow[] = []
  for (let at = changes.length - 2 * rowCount; at < changes.length; at += 2)
    rows.push({ key: changes[at]!.key, value: bytesFrom(changes[at + 1]!.value!, label.length) })
  return claimed(version, counts, rows)
}

function claimed(
  version: Version,
  counts: readonly SelectedCount[],
  all: readonly ClaimedRow[],
): CommandResult {
  let end = 0
  const selected = counts.map(({ rowCount, mayHaveMore }) => {
    end += rowCount
    return { rows: all.slice(end - rowCount, end).map(({ key, value }) => ({ key, value })), mayHaveMore }
  })
  return { kind: 'claimed', version, selected }
}

function refusalOfClaim(
  keyspaces: Keyspaces,
  observed: readonly (TrackedKeyspaces | LinkedKeyspaces | undefined)[],
  command: ClaimCommand,
): string | undefined {
  const isOrdinary = (prefix: Uint8Array): boolean => {
    if (RESERVED_PREFIXES.some((reserved) => overlap(reserved, prefix))) return false
    // Refuse claims in keyspaces with secondary indexes or links. Unlike a commit, a claim neither flags the rows that
    // it changes for reindexing, nor stamps them.
    if (observed.some((each) => each?.overlaps(prefix))) return false
    const range = prefixRange(prefix)
    return (keyspaces.splitWithin(range) ?? keyspaces.unwatchableWithin(range)) === undefined
  }
  const prefixes = sourcesOf(command).flatMap(({ prefix, into }) => [prefix, into])
  const isAccepted =
    prefixes.every(isOrdinary) &&
    !command.comparisons.some(({ key }) => keyspaces.isStoredElsewhere(key) || keyspaces.refusal(key))
  // Keep this message short, because the client's session stores it for retries. Users never see it.
  return isAccepted ? undefined : 'emulate this claim with range and commit'
}
