import type { Dure, Keyspace } from 'dure'

/** How bookings are replicated: through a primary, or with the given write and read quorums. */
export type Replication = 'primary' | { readonly write: number; readonly read: number }

/** Sells rooms. A guest for whom `book` returns true expects to have the room. */
export class Hotel {
  readonly #bookings: Keyspace<string>
  readonly #replication: Replication

  private constructor(bookings: Keyspace<string>, replication: Replication) {
    this.#bookings = bookings
    this.#replication = replication
  }

  static async open(dure: Dure, replication: Replication): Promise<Hotel> {
    const name = replication === 'primary' ? 'bookings' : `bookings-${replication.write}-${replication.read}`
    await dure.createKeyspace(
      name,
      replication === 'primary' ? { copy: 'primary', acknowledge: 2 } : { copies: 3, ...replication },
    )
    return new Hotel(dure.keyspace<string>(name), replication)
  }

  /** Returns whether the guest now has the room. */
  async book(room: string, guest: string): Promise<boolean> {
    const found = await this.#bookings.get(room)
    if (found.exists) return found.value === guest
    if (this.#replication !== 'primary') {
      // Another desk may have just read the same value, and nothing detects that race.
      await this.#bookings.put(room, guest)
      return true
    }
    const { committed } = await this.#bookings.commit({
      comparisons: [{ key: room, version: found.version }],
      operations: [{ kind: 'put', key: room, value: guest }],
    })
    // The request that won may be this guest's own, as after a double click.
    return committed || (await this.guestIn(room)) === guest
  }

  async guestIn(room: string): Promise<string | undefined> {
    return (await this.#bookings.get(room)).value
  }
}
