import type { Dure, Keyspace } from 'dure'

/** How bookings are replicated: through a primary, or with the given write and read quorums. */
export type Way = 'primary' | { readonly write: number; readonly read: number }

const amounts = [1, 2, 3]
export const ways: readonly Way[] = [
  'primary',
  ...amounts.flatMap((write) => amounts.map((read) => ({ write, read }))),
]

/** Sells rooms. A guest for whom `book` returns true expects to have the room. */
export class Hotel {
  readonly #bookings: Keyspace<string>
  readonly #way: Way

  private constructor(bookings: Keyspace<string>, way: Way) {
    this.#bookings = bookings
    this.#way = way
  }

  static async open(dure: Dure, way: Way): Promise<Hotel> {
    const name = way === 'primary' ? 'bookings' : `bookings-${way.write}-${way.read}`
    await dure.createKeyspace(
      name,
      way === 'primary' ? { copy: 'primary', acknowledge: 2 } : { copies: 3, ...way },
    )
    return new Hotel(dure.keyspace<string>(name), way)
  }

  /** Returns whether the guest now has the room. */
  async book(room: string, guest: string): Promise<boolean> {
    const found = await this.#bookings.get(room)
    if (found.exists) return found.value === guest
    if (this.#way !== 'primary') {
      // Another desk may have just read the same value, and nothing detects that race.
      await this.#bookings.put(room, guest)
      return true
    }
    const { committed } = await this.#bookings.commit({
      comparisons: [{ key: room, version: found.version }],
      operations: [{ kind: 'put', key: room, value: guest }],
    })
    return committed
  }

  async guestIn(room: string): Promise<string | undefined> {
    return (await this.#bookings.get(room)).value
  }
}
