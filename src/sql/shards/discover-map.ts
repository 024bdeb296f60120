import type { Position } from '../replicas/position.ts'
import { type ShardMap, SLOTS, type SlotMove } from './shard-map.ts'
import type { Departure } from './verify-move.ts'

/** What a shard records about itself, read from one snapshot of its primary. */
export interface ShardState {
  /** The version of the shard map in which this shard last gained or lost hash slots. */
  readonly version: number
  readonly slots: readonly number[]
  readonly departure: Departure | undefined
  readonly position: Position
}

/** The states by shard name. A shard that Dure has never used has no entry. */
export type ShardStates = ReadonlyMap<string, ShardState>

export const newestVersion = (states: ShardStates): number =>
  Math.max(0, ...[...states.values()].map(({ version }) => version))

/**
 * Reconstructs the shard map from each shard's own record of its hash slots. Returns an error message instead if the
 * records are inconsistent. The map's `move` is set if a move of rows committed on the source shard but not on the
 * target.
 *
 * A shard that was never used gets the slots that the `stored` map assigns to it, unless another shard owns them.
 */
export function discoverMap(
  stored: ShardMap | undefined,
  shards: readonly string[],
  states: ShardStates,
): ShardMap | string {
  const owners = Array.from<string | undefined>({ length: SLOTS })
  for (const [shard, { slots }] of states) {
    for (const slot of slots) {
      if (owners[slot] !== undefined)
        return `${owners[slot]} and ${shard} both own slot ${slot}. Check the addresses, and whether a shard was cloned or restored from an older backup. If one of them should be empty, drop its dure_shards tables`
      owners[slot] = shard
    }
  }
  for (const [slot, shard] of stored?.slots.entries() ?? []) {
    if (shards.includes(shard) && !states.has(shard)) owners[slot] ??= shard
  }
  const newest = newestVersion(states)
  const changedAt = { ...stored?.changedAt }
  const places = { ...stored?.places }
  for (const [shard, { version, position }] of states) {
    changedAt[shard] = version
    places[shard] = [position.epoch, String(position.at)]
  }
  const known = {
    changedAt,
    places,
    ...(stored?.tables && { tables: stored.tables }),
    ...(stored?.keyTypes && { keyTypes: stored.keyTypes }),
    ...(stored?.scanned && { scanned: stored.scanned }),
    ...(stored?.copies && { copies: stored.copies }),
    ...(stored?.unverified && { unverified: stored.unverified }),
  }
  const unowned = owners.flatMap((owner, slot) => (owner === undefined ? [slot] : []))
  if (unowned.length === 0)
    return { ...known, version: Math.max(newest, stored?.version ?? 1), slots: owners as string[] }
  const move = interruptedMove(unowned, states)
  if (move === undefined)
    return `${unowned.length} of ${SLOTS} slots are on none of ${shards.join(', ')}. Name every shard that has rows, and check the addresses. If a rebalance was interrupted, call it again with the store that it used`
  // Give the source shard its map version from before the interrupted move. That differs from the version stored on the
  // shard, so cross-shard queries fail their version check and wait until the move is recovered.
  changedAt[move.from] = newest - 1
  return { ...known, version: newest - 1, slots: owners.map((owner) => owner ?? move.from), move }
}

function interruptedMove(unowned: readonly number[], states: ShardStates): SlotMove | undefined {
  const newest = newestVersion(states)
  for (const [from, { departure }] of states) {
    if (departure?.version !== newest || departure.slots.join() !== unowned.join()) continue
    if ((states.get(departure.to)?.version ?? newest) < newest)
      return { from, to: departure.to, slots: unowned }
  }
  return undefined
}
