import { type Dure, DureError, type Keyspace, type Topic } from 'dure'

/** Long enough for another consumer to take over from one that has crashed. */
const DECISION_TIMEOUT_MS = 30_000
const ROOMS_AT_ONCE = 16

interface BookingRequest {
  readonly room: string
  readonly guest: string
}

/** Sells rooms through a message log. A desk only publishes a request, and the first request for a room wins. */
export class LogHotel {
  readonly #dure: Dure
  readonly #requests: Topic<BookingRequest>
  readonly #bookings: Keyspace<string>

  /** A desk without a consumer. Its requests wait in the log until one runs. */
  constructor(dure: Dure) {
    this.#dure = dure
    this.#requests = dure.topic<BookingRequest>('booking-requests', { key: ({ room }) => room })
    this.#bookings = dure.keyspace<string>('bookings-by-log')
  }

  /** Also starts a consumer, which runs until `dure` is closed. The consumers divide the rooms between them. */
  static async open(dure: Dure): Promise<LogHotel> {
    const hotel = new LogHotel(dure)
    // The requests for one room arrive in order, one at a time, so these transactions never compete.
    await hotel.#requests.subscribe(
      'reception',
      (event) =>
        dure.transact(async (tx) => {
          const { room, guest } = event.data
          const booking = await tx.get(hotel.#bookings, room)
          if (!booking.exists) tx.put(hotel.#bookings, room, guest)
          tx.confirm(event)
        }),
      { concurrency: ROOMS_AT_ONCE },
    )
    return hotel
  }

  /** Waits for the decision, and returns whether the guest now has the room. */
  async book(
    room: string,
    guest: string,
    signal = AbortSignal.timeout(DECISION_TIMEOUT_MS),
  ): Promise<boolean> {
    // The cursor is taken before the read, so the watch sees any booking that the read misses.
    const from = await this.#dure.cursor()
    const owner = await this.guestIn(room)
    if (owner !== undefined) return owner === guest

    await this.#requests.publish({ room, guest })
    let cause: unknown
    try {
      for await (const change of this.#bookings.watch({ prefix: room, from, signal })) {
        if (change.key === room && change.kind === 'put') return change.value === guest
      }
    } catch (error) {
      cause = error
    }
    // Whatever ended the watch, the request is in the log, so the booking must not be reported as failed.
    const message = `the request for room ${room} is stored, but no decision arrived: repeat it to get the result`
    throw new DureError('timeout', message, { outcome: 'unknown', retryable: true, cause })
  }

  async guestIn(room: string): Promise<string | undefined> {
    return (await this.#bookings.get(room)).value
  }
}
