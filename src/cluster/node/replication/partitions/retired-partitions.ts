import type { GroupId } from '../../../../foundation/ids.ts'
import type { Ancestor, PartitionMap } from '../../../../protocols/partitions/partition-map.ts'
import type { Log } from '../../../storage/log/log.ts'
import type { Table } from '../../../storage/table/table.ts'
import type { Group } from '../../group/group.ts'
import { partitionGone } from '../../watch/watch-errors.ts'
import { eraseGroup } from '../removal/erase-group.ts'
import { requestVoters, type VotersDependencies } from './request-voters.ts'

const POLL_INTERVAL_MS = 5_000
/**
 * After a split, how long the old partition is kept once all the new ones have started. During this time, a client that
 * retries a write can still learn its outcome. Later retries fail with the outcome `unknown`.
 */
const RETENTION_MS = 15_000

export interface RetiredPartitionsDependencies extends VotersDependencies {
  readonly system: Group
  readonly log: Log
  readonly tableOf: (id: GroupId) => Table
  readonly isKnown: (id: GroupId) => boolean
  readonly wake: () => void
}

/**
 * Removes partitions that have been split. The old partition (the parent) stays until every voter of the partitions
 * that replace it has started. Then the partition map marks it as gone, and each node removes its data.
 */
export class RetiredPartitions {
  readonly #dependencies: RetiredPartitionsDependencies
  readonly #removed = new Set<GroupId>()
  /** For each partition that was split, when polling first found that all its replacement partitions had started. */
  #unneededMs: ReadonlyMap<GroupId, number> = new Map()
  #isPolling = false
  #isClosed = false

  constructor(dependencies: RetiredPartitionsDependencies) {
    this.#dependencies = dependencies
  }

  /** Handles a change of a partition map: removes the local data of the split partitions that it marks as gone. */
  follow(): void {
    let isSomethingLeft = false
    for (const { parents = [] } of this.#partitions) {
      for (const ancestor of parents) {
        if (ancestor.isGone !== true) isSomethingLeft = true
        else if (!this.#removed.has(ancestor.id)) this.#remove(ancestor.id)
      }
    }
    if (isSomethingLeft && !this.#isPolling) this.#schedulePoll()
  }

  /**
   * Returns a copy of the map in which the no longer needed parents of finished splits are marked as gone. Returns
   * undefined if there is nothing to mark.
   */
  withoutUnneeded(map: PartitionMap): PartitionMap | undefined {
    if (this.#unneededMs.size === 0) return undefined
    const beforeMs = this.#dependencies.runtime.clock.monotonicMs() - RETENTION_MS
    const isGone = ({ id, isGone }: Ancestor): boolean =>
      isGone !== true && (this.#unneededMs.get(id) ?? Number.POSITIVE_INFINITY) <= beforeMs
    if (!map.partitions.some(({ parents }) => parents?.some(isGone))) return undefined
    const partitions = map.partitions.map((partition) => {
      if (partition.parents === undefined) return partition
      const parents = partition.parents.map(
        (found): Ancestor => (isGone(found) ? { ...found, isGone: true } : found),
      )
      return { ...partition, parents }
    })
    return { ...map, partitions }
  }

  close(): void {
    this.#isClosed = true
  }

  get #partitions() {
    return [...this.#dependencies.system.stateMachine.keyspaces.maps.values()].flatMap(
      ({ partitions }) => partitions,
    )
  }

  #schedulePoll(): void {
    this.#isPolling = true
    this.#dependencies.runtime.timer(POLL_INTERVAL_MS, () => {
      this.#isPolling = false
      if (this.#isClosed) return
      if (this.#dependencies.system.raft.role === 'leader') this.#poll()
      else this.#unneededMs = new Map()
      this.follow()
    })
  }

  /** Asks the leaders of the partitions created by splits whether all their voters have started. */
  #poll(): void {
    const { runtime, wake } = this.#dependencies
    const nowMs = runtime.clock.monotonicMs()
    const successors = this.#partitions.filter(({ parents }) =>
      parents?.some(({ isGone }) => isGone !== true),
    )
    const needed = new Set<GroupId>()
    let missing = successors.length
    for (const { id, members, parents = [] } of successors) {
      requestVoters(this.#dependencies, id, (voters = []) => {
        const isSure = members.every((member) =>
          voters.some(({ node, hasBegun }) => node === member && hasBegun),
        )
        if (!isSure || voters.length > members.length) for (const parent of parents) needed.add(parent.id)
        if (--missing > 0) return
        const all = successors.flatMap(({ parents = [] }) => parents.map((parent) => parent.id))
        const unneeded = all.filter((found) => !needed.has(found))
        this.#unneededMs = new Map(unneeded.map((found) => [found, this.#unneededMs.get(found) ?? nowMs]))
        wake()
      })
    }
  }

  #remove(id: GroupId): void {
    const { groups, isKnown } = this.#dependencies
    this.#removed.add(id)
    const group = groups.get(id)
    if (group === undefined && !isKnown(id)) return
    // End the partition's watches. A watcher that has not read the whole change feed by now loses the remaining
    // changes.
    group?.watches.close(partitionGone(id))
    group?.close()
    groups.remove(id)
    eraseGroup({ ...this.#dependencies, isClosed: () => this.#isClosed }, id, () => {})
  }
}
