import type { Dure, Keyspace, Topic } from 'dure'

const REPLICAS = 3
const ROOMS_AT_ONCE = 16

interface BookingRequest {
  readonly room: string
  readonly guest: string
}

/**
 * Publishes each request to a log, and answers at once. The answer is only "accepted": a consumer later gives the room
 * to the first request in the log, and the guest must ask `guestIn` for that decision.
 */
export class AcceptingHotel {
  readonly #requests: Topic<BookingRequest>
  readonly #bookings: Keyspace<string>

  private constructor(requests: Topic<BookingRequest>, bookings: Keyspace<string>) {
    this.#requests = requests
    this.#bookings = bookings
  }

  /** Opens a desk that reads from `read` replicas. */
  static async open(dure: Dure, { read }: { read: number }): Promise<AcceptingHotel> {
    const name = `bookings-accepted-${read}`
    await dure.createKeyspace(name, { copies: REPLICAS, write: REPLICAS, read })
    const requests = dure.topic<BookingRequest>(`accepted-requests-${read}`, { key: ({ room }) => room })
    return new AcceptingHotel(requests, dure.keyspace<string>(name))
  }

  /** Starts a consumer, which runs until `dure` is closed. */
  async startConsumer(): Promise<void> {
    // The requests for one room arrive in order, one at a time, so no other booking comes between the read and the write.
    await this.#requests.subscribe('reception', ({ data }) => this.#decide(data), {
      concurrency: ROOMS_AT_ONCE,
    })
  }

  async #decide({ room, guest }: BookingRequest): Promise<void> {
    // A consumer that crashed may have written to only one replica, so this reads all of them.
    const booking = await this.#bookings.get(room, { read: REPLICAS })
    if (!booking.exists) await this.#bookings.put(room, guest)
  }

  /** Returns as soon as the log has stored the request, even if the room is taken. */
  async book(room: string, guest: string): Promise<'accepted'> {
    await this.#requests.publish({ room, guest })
    return 'accepted'
  }

  async guestIn(room: string): Promise<string | undefined> {
    return (await this.#bookings.get(room)).value
  }
}
