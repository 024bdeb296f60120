import { compareBytes } from '../../../../foundation/bytes.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import type { KeyspaceSettings } from '../../../../ports/cluster/keyspace-settings.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { remainingTtl } from '../../../../ports/key-value/row-expiry.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import { mergeReplicaValues, type ReplicaValue, valueAt } from '../../../../protocols/quorum/replica-value.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import { prependExpiry } from '../../../wire/envelope/rows-codec.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'
import { absentReplicaRow, copyOf } from './replica-codec.ts'
import { replicaRequest } from './replica-request.ts'
import { locationOf } from './replica-rows.ts'
import type { ReplicaTable } from './replica-table.ts'
import { type ReplicaPage, scanReplica } from './scan-replica.ts'
import { visibleValues } from './visible-values.ts'

interface RangeScannerDependencies {
  readonly self: NodeId
  readonly replicaTable: ReplicaTable
  readonly peers: Peers
  readonly clock: ClusterClock
  readonly preferenceLists: PreferenceLists
}

/** The rows that each node reads if a smaller page had too many tombstones to fill the request. */
const WIDE_PAGE_ROWS = 1_000

type RangeRequest = Extract<Request, { kind: 'range' }>

/**
 * Reads a range from all nodes in parallel, because each holds some of the keys.
 *
 * If so many nodes are unreachable that some keys may exist only on them, the read is rejected. With `eventual`, it
 * returns what the other nodes have.
 */
export class RangeScanner {
  readonly #dependencies: RangeScannerDependencies

  constructor(dependencies: RangeScannerDependencies) {
    this.#dependencies = dependencies
  }

  run(request: RangeRequest, settings: KeyspaceSettings, reply: (response: Response) => void): void {
    // One extra row shows whether there is a next page.
    this.#scan(request, settings, request.limit + 1, (response) => {
      const isShort =
        response.status === 'rows' && response.next !== undefined && response.rows.length < request.limit / 2
      if (isShort && request.limit < WIDE_PAGE_ROWS / 2) this.#scan(request, settings, WIDE_PAGE_ROWS, reply)
      else reply(response)
    })
  }

  #scan(
    request: RangeRequest,
    settings: KeyspaceSettings,
    pageRows: number,
    reply: (response: Response) => void,
  ): void {
    const { self, replicaTable, peers, preferenceLists, clock } = this.#dependencies
    const { from, to, reverse: isReverse = false } = request
    const page = { from, to, isReverse, limit: pageRows }
    const pages: ReplicaPage[] = []
    const away: NodeId[] = []
    const { members, record } = preferenceLists
    const rings = preferenceLists.ringsOf(locationOf(from).keyspace, settings)
    const epoch = { ...absentReplicaRow(new Uint8Array(0)), version: versionFromNumber(record.epoch) }
    let missing = members.length
    const onResponse = (): void => {
      if (--missing > 0) return
      const responded = (node: NodeId): boolean => members.includes(node) && !away.includes(node)
      if (request.consistency !== 'eventual' && away.length > 0 && !rings.covers(responded, settings.read))
        return reply(incomplete(away))
      clock.whenCompared(() =>
        reply({ status: 'rows', ...mergePages(pages, request, clock.wallMs), snapshot: 0 }),
      )
    }
    for (const node of members) {
      if (node === self) {
        pages.push(scanReplica(replicaTable, page))
        onResponse()
        continue
      }
      peers.ask(node, replicaRequest('scan', [epoch], page), (peerResponse) => {
        if (peerResponse.rows === undefined) away.push(node)
        else pages.push({ rows: [...peerResponse.rows], next: peerResponse.next })
        onResponse()
      })
    }
  }
}

const incomplete = (away: readonly NodeId[]): Response =>
  errorResponse(
    'unavailable',
    `some keys of the range may exist only on nodes that do not respond (${away.toSorted((a, b) => a - b).join(', ')}): read with consistency eventual to get what the others have`,
    { retryable: true, retryAfterMs: 100 },
  )

/**
 * Merges the nodes' pages of a range scan, keeping the newest value of each key. Stops at the last key that every
 * node's page covers.
 */
function mergePages(
  pages: readonly ReplicaPage[],
  { reverse: isReverse, limit, withExpiry }: RangeRequest,
  nowMs: number,
): { readonly rows: StoredRow[]; readonly next: Uint8Array | undefined } {
  const direction = isReverse ? -1 : 1
  const inOrder = (left: Uint8Array, right: Uint8Array): number => direction * compareBytes(left, right)
  const ends = pages.flatMap(({ next }) => (next === undefined ? [] : [next])).sort(inOrder)
  const [end] = ends
  const isTold = (key: Uint8Array): boolean => {
    if (end === undefined) return true
    return isReverse ? inOrder(key, end) <= 0 : inOrder(key, end) < 0
  }
  const newest = new Map<string, { readonly key: Uint8Array; copy: ReplicaValue | undefined }>()
  for (const { rows } of pages) {
    for (const row of rows) {
      if (!isTold(row.key)) continue
      const name = Buffer.from(row.key).toString('latin1')
      const held = newest.get(name)
      if (held === undefined) newest.set(name, { key: row.key, copy: copyOf(row) })
      else held.copy = mergeReplicaValues(held.copy, copyOf(row))
    }
  }
  const found = [...newest.values()].sort((left, right) => inOrder(left.key, right.key))
  // A key with siblings has one row for each, and all are in the same page.
  const rowsByKey = found.flatMap(({ key, copy }): StoredRow[][] => {
    const values = visibleValues(valueAt(copy, nowMs))
    if (values.length === 0) return []
    const expiry = copy!.expiresAtMs === undefined ? {} : remainingTtl(copy!.expiresAtMs - nowMs)
    const version = versionFromNumber(copy!.stamp)
    return [
      values.map((value) => ({ key, value: withExpiry ? prependExpiry(value, expiry) : value, version })),
    ]
  })
  if (rowsByKey.length <= limit) return { rows: rowsByKey.flat(), next: end }
  return { rows: rowsByKey.slice(0, limit).flat(), next: rowsByKey[isReverse ? limit - 1 : limit]![0]!.key }
}
