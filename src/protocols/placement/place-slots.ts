import { type Claimant, fairShares } from './fair-shares.ts'
import { claimTime, hashText, mix } from './hash.ts'
import type { PlacedNode } from './nodes.ts'

/**
 * The number of hash slots. Each ID hashes to a slot, and slots are assigned to nodes. Changing this number would move
 * every ID, so it must never change.
 */
export const SLOTS = 65_536

/**
 * The fraction by which a node's number of hash slots may exceed its fair share. A smaller value evens the load, but
 * moves more slots when nodes join or leave.
 */
const EXCESS_MAX = 0.01

const SLOTS_PER_STEP = 4_096
/** The number of `next` calls that `placeNextReplica` needs to finish. */
export const STEPS_PER_REPLICA = SLOTS / SLOTS_PER_STEP + 1

/** Maps each hash slot to the node that holds one replica of it, as an index into the list of nodes. */
export type SlotTable = Uint16Array

/**
 * Chooses the node for the next replica of each slot; `tables` holds the earlier replicas. The result depends only on
 * the set of nodes, not on their order or history.
 *
 * This is weighted rendezvous hashing with bounded loads. Each slot goes to the node with the shortest `claimTime`
 * among those that have no replica of it yet, are in a zone with the fewest replicas of it, and are not full.
 *
 * It yields periodically, so that a server can do other work in between.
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
  // Move hash slots from overfull nodes to eligible nodes that have room. A node becomes overfull when it has to take a
  // slot for which all eligible nodes are full.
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

/**
 * Runs rendezvous hashing for the next replica of a hash slot: determines which nodes are eligible, and which of them
 * gets it.
 */
class Race {
  /** How many more slots each node can take before it is full. */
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

  /** Returns the node that gets this hash slot, or undefined if all eligible nodes are full. */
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
      // A node with no larger hash and no larger weight than the best so far cannot win. This skips the costly
      // `claimTime` for most nodes.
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

  /**
   * Returns the eligible node with the most spare capacity, for a hash slot whose eligible nodes are all full. Some
   * node must take the slot, and spreading replicas over zones matters more than the load limits.
   */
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
  /** For each node, the index of its zone. */
  readonly ofNode: Uint16Array
  /** The number of nodes in each zone. */
  readonly sizes: readonly number[]
}

/** Groups the nodes by zone. A node without a zone counts as its own zone. */
function zonesOf(nodes: readonly PlacedNode[]): Zones {
  const names = [...new Set(nodes.map(({ name, zone }) => zone ?? name))]
  const places = new Map(names.map((name, position) => [name, position]))
  const ofNode = Uint16Array.from(nodes, ({ name, zone }) => places.get(zone ?? name)!)
  const sizes = names.map(() => 0)
  for (const zone of ofNode) sizes[zone]!++
  return { ofNode, sizes }
}

/**
 * Returns the lowest number of replicas that any zone holds of one hash slot. Zones in which every node already has a
 * replica are ignored.
 */
function fewestReplicas(replicasInZone: Uint16Array, sizes: readonly number[]): number {
  let fewest = Number.POSITIVE_INFINITY
  for (let zone = 0; zone < sizes.length; zone++) {
    const copies = replicasInZone[zone]!
    if (copies < fewest && copies < sizes[zone]!) fewest = copies
  }
  return fewest
}

/** Returns the fraction of hash slots that each node should hold a replica of, when each slot has `copies` replicas. */
function sharesOf(nodes: readonly PlacedNode[], { ofNode, sizes }: Zones, copies: number): number[] {
  // Find the most replicas of one slot that a zone has to hold, if replicas are assigned to the zones round-robin.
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
