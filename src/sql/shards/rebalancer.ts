import { isDeepStrictEqual } from 'node:util'
import { DureError } from '../../foundation/errors.ts'
import { type Declaration, readDeclaration, withoutRetyped } from './declared-tables.ts'
import { newestVersion, type ShardStates } from './discover-map.ts'
import { checkEmpty, refuseNullKeys, shardsToDrain } from './drain-checks.ts'
import {
  changedKeys,
  findMisplaced,
  isNew,
  keptKeys,
  movesToMisplaced,
  moveThereAndBack,
  refuseCopies,
  refuseMisplaced,
} from './misplaced-rows.ts'
import { type MoveAttempt, type MoveProgress, moveInParts, partsOf } from './move-in-parts.ts'
import { checkReferenceRows } from './reference-rows.ts'
import { waitForSearches } from './running-statements.ts'
import { separateIds } from './separate-ids.ts'
import type { MoveContext, ShardDialect, WarnOnce } from './shard-dialect.ts'
import { movesTo, type ShardMap, type ShardMaps, type SlotMove, type StoredMap } from './shard-map.ts'
import type { ShardRebalanceOptions, ShardTables } from './shard-options.ts'
import { refuseUnowned } from './verify-move.ts'
import { type CheckPlans, installWriteChecks, planWriteChecks, withoutUnchecked } from './write-checks.ts'

export interface RebalancerDependencies {
  readonly dialect: ShardDialect
  readonly maps: ShardMaps
  readonly warn: WarnOnce
  readonly onProgress: (progress: MoveProgress, message: string) => void
  /** Finds the shard map, and creates Dure's tables on every shard. */
  readonly prepareAll: () => Promise<StoredMap>
  readonly inspect: () => Promise<ShardStates>
  /** Makes the stored map agree with the shards' own records, and returns it. */
  readonly correctMap: () => Promise<StoredMap>
}

/** Runs the steps of a rebalance, for all SQL dialects. The caller holds the rebalance lock. */
export class Rebalancer {
  readonly #dependencies: RebalancerDependencies
  readonly #dialect: ShardDialect

  constructor(dependencies: RebalancerDependencies) {
    this.#dependencies = dependencies
    this.#dialect = dependencies.dialect
  }

  /** Spreads the hash slots over `shards`, and returns the resulting map. */
  async run(
    given: ShardTables,
    shards: readonly string[],
    options: ShardRebalanceOptions,
  ): Promise<StoredMap> {
    const { map } = await this.#dependencies.prepareAll()
    const declaration = await readDeclaration(this.#dialect, map, given)
    const { tables } = declaration
    let stored = await this.#resolve(map, tables)
    const drained = shardsToDrain(options.without ?? [], this.#dialect.shards, stored.map)
    const moves = movesTo(stored.map, shards)
    const { countRows, runningStatements } = this.#dialect
    await this.#checkMoves(moves, stored.map, tables)
    for (const shard of drained) await this.#checkDrainable(stored.map, shard, shards[0]!, tables)
    await this.#checkDeclared(stored.map, tables, moves, options)
    const plans = await planWriteChecks(this.#dialect.shards, this.#dialect.writeChecks, tables)
    stored = await this.#declare(stored, declaration, plans)
    await separateIds(this.#dialect, stored.map, tables, moves)
    // This follows the refusal of duplicate ids, because on PostgreSQL a check prevents renumbering a misplaced row.
    await installWriteChecks(this.#dialect.writeChecks, plans)
    stored = await this.#placeRows(stored, tables, drained, options)
    for (const move of moves) {
      const parts = partsOf(move, stored.map, tables, await countRows(move.from))
      stored = await moveInParts(stored, move, parts, {
        attempt: (before, part) => this.#attempt(before, part, tables),
        betweenParts: () => waitForSearches(this.#dialect.shards, runningStatements),
        onMoved: (map, moved) => this.#reportProgress(map, moved, moves),
        warn: this.#dependencies.warn,
      })
    }
    await checkEmpty(this.#dialect, drained, stored.map, tables)
    return stored
  }

  #reportProgress(map: ShardMap, { from, to }: SlotMove, moves: readonly SlotMove[]): void {
    const hasArrived = moves.flatMap((move) => move.slots.map((slot) => map.slots[slot] === move.to))
    const [movedSlots, totalSlots] = [hasArrived.filter(Boolean).length, hasArrived.length]
    this.#dependencies.onProgress(
      { from, to, movedSlots, totalSlots },
      `rows have moved from ${from} to ${to}; ${movedSlots} of ${totalSlots} slots are done`,
    )
  }

  #contextOf(move: SlotMove, tables: ShardTables, version: number): MoveContext {
    return { ...move, tables, version }
  }

  async #checkMoves(moves: readonly SlotMove[], map: ShardMap, tables: ShardTables): Promise<void> {
    for (const move of moves) await this.#dialect.check(this.#contextOf(move, tables, map.version + 1))
    await checkReferenceRows(this.#dialect, moves, tables)
  }

  async #checkDrainable(map: ShardMap, from: string, to: string, tables: ShardTables): Promise<void> {
    // No move checks a shard without slots, and an undeclared table or row-level security would hide its rows.
    if (!map.slots.includes(from))
      await this.#dialect.check(this.#contextOf({ from, to, slots: [] }, tables, map.version + 1))
    await refuseNullKeys(this.#dialect, from, tables)
  }

  /** Scans a table whose shard key is declared or changed, before that key takes effect, and a shard that joins. */
  async #checkDeclared(
    map: ShardMap,
    tables: ShardTables,
    moves: readonly SlotMove[],
    { misplaced }: ShardRebalanceOptions,
  ): Promise<void> {
    const found = await findMisplaced(this.#dialect, map, (shard) => {
      if (isNew(map, shard) && moves.some(({ to }) => to === shard)) return tables
      return map.changedAt[shard] ? changedKeys(tables, map.tables) : {}
    })
    refuseCopies(found, map)
    if (misplaced !== 'move') refuseMisplaced(found)
  }

  /** Stores the shard keys, and forgets the scans that may be outdated. */
  async #declare(stored: StoredMap, declaration: Declaration, plans: CheckPlans): Promise<StoredMap> {
    const { map } = stored
    const unchanged = keptKeys(withoutRetyped(declaration, map.keyTypes), map.scanned)
    const declared = { ...map, ...declaration, scanned: withoutUnchecked(unchanged, plans, map) }
    return isDeepStrictEqual(declared, map) ? stored : this.#replace(stored, declared)
  }

  /**
   * Refuses misplaced rows, or moves them to their owners. The shards refuse new ones by now, so a table needs one
   * scan. A shard to drain is always scanned, so that the call fails before its slots move.
   */
  async #placeRows(
    first: StoredMap,
    tables: ShardTables,
    drained: readonly string[],
    { misplaced }: ShardRebalanceOptions,
  ): Promise<StoredMap> {
    const { map } = first
    const { countRows, runningStatements, shards } = this.#dialect
    const unscanned = changedKeys(tables, map.scanned)
    const found = await findMisplaced(this.#dialect, map, (shard) => {
      if (!map.changedAt[shard]) return {}
      return misplaced === 'move' || drained.includes(shard) ? tables : unscanned
    })
    refuseCopies(found, map)
    if (misplaced !== 'move') refuseMisplaced(found)

    const moves = movesToMisplaced(found, map)
    await this.#checkMoves(moves, map, tables)
    let stored = first
    // If this call is interrupted, the next one must find the remaining rows, even without the option.
    if (moves.length > 0) stored = await this.#replace(stored, { ...map, scanned: {} })
    for (const move of moves) {
      stored = await moveThereAndBack(stored, move, partsOf(move, map, tables, await countRows(move.from)), {
        attempt: (before, part) => this.#attempt(before, part, tables),
        betweenParts: () => waitForSearches(shards, runningStatements),
      })
    }
    if (Object.keys(changedKeys(tables, stored.map.scanned)).length === 0) return stored
    return this.#replace(stored, { ...stored.map, scanned: tables })
  }

  /** Recovers an interrupted move between shards, and returns the shard map that the shards' own records confirm. */
  async #resolve(map: ShardMap, tables: ShardTables): Promise<StoredMap> {
    const version = map.version + 1
    // Recover the interrupted move that the shard map records, except in two cases. The target shard may have been
    // removed from the configuration, which is allowed if it owns no slots. Or the shards may be at a newer version, in
    // which case their staged rows belong to a later move.
    if (
      map.move !== undefined &&
      this.#dialect.shards.includes(map.move.to) &&
      newestVersion(await this.#dependencies.inspect()) <= version
    )
      await this.#dialect.recover(this.#contextOf(map.move, tables, version))
    const resolved = await this.#dependencies.correctMap()
    return resolved.map.move === undefined ? resolved : refuseUnowned(resolved.map.move)
  }

  async #replace(stored: StoredMap, map: ShardMap): Promise<StoredMap> {
    const replaced = await this.#dependencies.maps.replace(stored, map)
    if (replaced !== undefined) return replaced
    throw new DureError(
      'comparison-failed',
      'another process has changed the shard map: call rebalance again',
    )
  }

  /** Makes one move, and recovers it if it fails. */
  async #attempt(stored: StoredMap, move: SlotMove, tables: ShardTables): Promise<MoveAttempt> {
    const moving = this.#contextOf(move, tables, stored.map.version + 1)
    try {
      return { stored: await this.#move(stored, moving) }
    } catch (error) {
      // Report the original error. If recovery fails too, the move stays in the shard map, and the next rebalance
      // repeats the recovery and reports why it fails.
      const resolved = await this.#dependencies
        .prepareAll()
        .then(({ map }) => this.#resolve(map, tables))
        .catch(() => undefined)
      if (resolved === undefined || !(error instanceof DureError && error.code === 'invalid')) throw error
      return { stored: resolved, rejection: error }
    }
  }

  async #move(stored: StoredMap, moving: MoveContext): Promise<StoredMap> {
    const { from, to, slots, version } = moving
    const { map } = stored
    const begun = await this.#replace(stored, { ...map, move: { from, to, slots } })
    const [left, arrived] = await this.#dialect.move(moving)
    const moved = new Set(slots)
    const done = await this.#dependencies.maps.replace(begun, {
      ...map,
      version,
      slots: map.slots.map((owner, slot) => (moved.has(slot) ? to : owner)),
      changedAt: { ...map.changedAt, [from]: version, [to]: version },
      places: {
        ...map.places,
        [from]: [left.epoch, String(left.at)],
        [to]: [arrived.epoch, String(arrived.at)],
      },
    })
    // If storing the new map failed, another process may already have rebuilt it from the shards, so read it again.
    return done ?? this.#dependencies.correctMap()
  }
}
