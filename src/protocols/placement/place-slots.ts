import { type Claimant, fairShares } from './fair-shares.ts'
import { claimTime, hashText, mix } from './hash.ts'
import type { PlacedNode } from './nodes.ts'

/** Part of what rings promise: with another number every id would lie elsewhere. */
export const SLOTS = 65_536

/** How far a node may exceed its share: less makes loads more even, and moves more when nodes join or leave. */
const EXCESS_MAX = 0.01

const SLOTS_PER_STEP = 4_096
/** Calls of `next` that finish `placeNextReplica`. */
export const STEPS_PER_REPLICA = SLOTS / SLOTS_PER_STEP + 1

/** For each slot, the place of a node in the list of nodes. */
export type SlotTable = Uint16Array

/**
 * Chooses who has the next copy of each slot, `tables` being who has those before it. It depends on the nodes alone, not
 * on their order or on earlier choices.
 *
 * In each slot the nodes race, and the weighted hash of slot and name is their time. The first wins that has no copy of
 * this slot yet, is in a zone with the fewest copies of it, and is not full.
 *
 * It yields now and then, so that a server can do other work in between.
 */
export function* placeNextReplica(
  nodes: readonly PlacedNode[],
  tables: readonly SlotTable[],
): Generator<undefined, SlotTable> {
  const race = new Race(nodes, tables)
  const chosen = new Uint16Array(SLOTS)
  for (let first = 0; first < SLOTS; first += SLOTS_PER_STEP) {
    choose(race, chosen, first)
    yield
  }
  return evenOut(race, chosen)
}

function choose(race: Race, chosen: SlotTable, first: number): void {
  for (let slot = first; slot < first + SLOTS_PER_STEP; slot++) {
    chosen[slot] = race.winner(slot) ?? race.roomiest(slot)
    race.room[chosen[slot]!]!--
  }
}

function evenOut(race: Race, chosen: SlotTable): SlotTable {
  // Where all that a slot allows were full, one of them took too much. It gives away slots that allow others.
  for (let slot = 0; slot < SLOTS && race.room.some((left) => left < 0); slot++) {
    const holder = chosen[slot]!
    if (race.room[holder]! >= 0) continue
    const winner = race.winner(slot)
    if (winner === undefined) continue
    chosen[slot] = winner
    race.room[winner]!--
    race.room[holder]!++
  }
  return chosen
}

/** Who may have the next copy of a slot, and who of them is the fastest. */
class Race {
  /** How many more slots each node takes before it is full. */
  readonly room: Int32Array
  readonly #slotsMax: Int32Array
  readonly #tables: readonly SlotTable[]
  readonly #zones: Zones
  readonly #seeds: Int32Array
  readonly #weights: Float64Array
  readonly #replicasInZone: Uint16Array

  constructor(nodes: readonly PlacedNode[], tables: readonly SlotTable[]) {
    this.#tables = tables
    this.#zones = zonesOf(nodes)
    this.#seeds = Int32Array.from(nodes, ({ name }) => hashText(name))
    this.#weights = Float64Array.from(nodes, ({ weight }) => weight)
    this.#replicasInZone = new Uint16Array(this.#zones.sizes.length)
    const shares = sharesOf(nodes, this.#zones, tables.length + 1)
    this.#slotsMax = Int32Array.from(shares, (share) => Math.ceil(share * SLOTS * (1 + EXCESS_MAX)))
    this.room = this.#slotsMax.slice()
    for (const table of tables) for (const node of table) this.room[node]!--
  }

  /** Undefined when all that are allowed are full. */
  winner(slot: number): number | undefined {
    const { room } = this
    const seeds = this.#seeds
    const weights = this.#weights
    const isAllowed = this.#allowed(slot)
    const slotHash = mix(slot + 1)
    let winner: number | undefined
    let winnerHash = -1
    let winnerWeight = 0
    let winnerTime = Number.POSITIVE_INFINITY
    for (let node = 0; node < seeds.length; node++) {
      const hash = mix(slotHash ^ seeds[node]!)
      // A smaller hash is a longer time: most nodes have lost here.
      if (hash <= winnerHash && weights[node]! <= winnerWeight) continue
      if (room[node]! <= 0 || !isAllowed(node)) continue
      const time = claimTime(hash) / weights[node]!
      if (time >= winnerTime) continue
      winner = node
      winnerHash = hash
      winnerWeight = weights[node]!
      winnerTime = time
    }
    return winner
  }

  /** Zones come before even loads: somebody has to take the slot. */
  roomiest(slot: number): number {
    const roomOf = (node: number): number => this.room[node]! / this.#slotsMax[node]!
    const allowed = [...this.#seeds.keys()].filter(this.#allowed(slot))
    return allowed.reduce((best, node) => (roomOf(node) > roomOf(best) ? node : best))
  }

  #allowed(slot: number): (node: number) => boolean {
    if (this.#tables.length === 0) return () => true
    const { ofNode, sizes } = this.#zones
    const holders = this.#tables.map((table) => table[slot]!)
    const replicasInZone = this.#replicasInZone.fill(0)
    for (const holder of holders) replicasInZone[ofNode[holder]!]!++
    const fewest = fewestReplicas(replicasInZone, sizes)
    return (node) => replicasInZone[ofNode[node]!] === fewest && !holders.includes(node)
  }
}

interface Zones {
  /** For each node, the place of its zone. */
  readonly ofNode: Uint16Array
  /** How many nodes each has. */
  readonly sizes: readonly number[]
}

/** Where zones are not given, each node is one. */
function zonesOf(nodes: readonly PlacedNode[]): Zones {
  const names = [...new Set(nodes.map(({ name, zone }) => zone ?? name))]
  const places = new Map(names.map((name, position) => [name, position]))
  const ofNode = Uint16Array.from(nodes, ({ name, zone }) => places.get(zone ?? name)!)
  const sizes = names.map(() => 0)
  for (const zone of ofNode) sizes[zone]!++
  return { ofNode, sizes }
}

/** Among the zones that have a node without a copy. */
function fewestReplicas(replicasInZone: Uint16Array, sizes: readonly number[]): number {
  let fewest = Number.POSITIVE_INFINITY
  for (let zone = 0; zone < sizes.length; zone++) {
    const copies = replicasInZone[zone]!
    if (copies < fewest && copies < sizes[zone]!) fewest = copies
  }
  return fewest
}

/** How many of the first `copies` copies of a slot each node should have on average, from 0 to 1. */
function sharesOf(nodes: readonly PlacedNode[], { ofNode, sizes }: Zones, copies: number): number[] {
  // Every zone gets `rounds - 1` copies of a slot before one gets `rounds`.
  let rounds = 1
  while (sizes.reduce((sum, size) => sum + Math.min(size, rounds), 0) < copies) rounds++
  const members = sizes.map((_, zone) => nodes.flatMap((_, node) => (ofNode[node] === zone ? [node] : [])))
  const claimants: Claimant[] = members.map((places) => ({
    weight: places.reduce((sum, position) => sum + nodes[position]!.weight, 0),
    least: Math.min(places.length, rounds - 1),
    most: Math.min(places.length, rounds),
  }))
  const shares = nodes.map(() => 0)
  for (const [zone, ofZone] of fairShares(copies, claimants).entries()) {
    const places = members[zone]!
    const inside = fairShares(
      ofZone,
      places.map((position) => ({ weight: nodes[position]!.weight, least: 0, most: 1 })),
    )
    for (const [i, position] of places.entries()) shares[position] = inside[i]!
  }
  return shares
}
