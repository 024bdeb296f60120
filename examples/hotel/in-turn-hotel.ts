import type { Dure, Keyspace } from 'dure'
import { ring } from 'dure/placement'

/** The members of the cluster. Each holds one replica of every booking. */
export const NODES = [1, 2, 3]

const placement = ring(NODES.map(String))

/** Returns a key for the room that the cluster stores on this node. */
function keyOn(node: number, room: string): string {
  for (let suffix = 0; ; suffix++) {
    const key = `${room}/${suffix}`
    if (placement.nodeFor(key) === String(node)) return key
  }
}

/**
 * Writes each booking to the replicas in turn, and waits for all of them. Dure would write to them in parallel, so
 * this class replicates by hand: its keyspace keeps one copy of each key, and a room has one key on each node.
 */
export class InTurnHotel {
  readonly #replicas: Keyspace<string>
  readonly #nodesToRead: readonly number[]

  private constructor(replicas: Keyspace<string>, nodesToRead: readonly number[]) {
    this.#replicas = replicas
    this.#nodesToRead = nodesToRead
  }

  /** Opens the desk at `node`, which reads from `read` replicas, beginning with its own. */
  static async open(dure: Dure, { node, read }: { node: number; read: number }): Promise<InTurnHotel> {
    const name = `bookings-in-turn-${read}`
    await dure.createKeyspace(name, { copies: 1, write: 1, read: 1 })
    const ownFirst = [node, ...NODES.filter((other) => other !== node)]
    return new InTurnHotel(dure.keyspace<string>(name), ownFirst.slice(0, read))
  }

  async book(room: string, guest: string): Promise<boolean> {
    const owner = await this.guestIn(room)
    if (owner !== undefined) return owner === guest
    // Another desk may also have found the room free, and nothing detects that race.
    for (const node of NODES) await this.#replicas.put(keyOn(node, room), guest)
    return true
  }

  /** If the replicas disagree, the first one that has a booking decides. */
  async guestIn(room: string): Promise<string | undefined> {
    const found = await Promise.all(this.#nodesToRead.map((node) => this.#replicas.get(keyOn(node, room))))
    return found.find(({ exists }) => exists)?.value
  }
}
