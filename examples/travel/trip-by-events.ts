import type { Dure } from 'dure'
import { bookingsOf, refusalOf } from './bookings.ts'
import { isIsoDate, type Trip } from './trip.ts'

/** The topics, in the order in which their events can occur. All events of a trip have its id as their key. */
export const tripTopics = [
  'trip-asked',
  'room-booked',
  'seat-booked',
  'paid',
  'not-paid',
  'seat-freed',
  'room-freed',
] as const
type TripTopic = (typeof tripTopics)[number]

export const topicOf = (dure: Dure, name: TripTopic) => dure.topic<Trip>(name, { key: ({ id }) => id })

/** No retry can fix this error, so its event becomes a dead letter at once. */
class InvalidEvent extends Error {}

function validate({ checkIn }: Trip): void {
  if (checkIn !== undefined && !isIsoDate(checkIn))
    throw new InvalidEvent(`checkIn must be YYYY-MM-DD; got "${checkIn}"`)
}

/** The same trip as a choreography: each service reacts to the previous one's event, and publishes its own. */
export function reactToEvents(dure: Dure, service: string): Promise<AsyncDisposable[]> {
  const bookings = bookingsOf(dure, service)
  const on = (heard: TripTopic, react: (trip: Trip) => { isCancelled: boolean; tell: TripTopic }) =>
    topicOf(dure, heard).subscribe(
      service,
      (event) =>
        // The booking, the next event and the confirmation of this event commit atomically.
        dure.transact(async (tx) => {
          const { id, guest } = event.data
          // A trip that is requested twice, as by a double click, starts only once.
          const isRepeat = heard === 'trip-asked' && (await tx.get(bookings, id)).exists
          if (!isRepeat) {
            const { isCancelled, tell } = react(event.data)
            tx.put(bookings, id, { guest, isCancelled })
            tx.publish(topicOf(dure, tell), event.data)
          }
          tx.confirm(event)
        }),
      { onError: (error) => (error instanceof InvalidEvent ? 'dead-letter' : undefined) },
    )
  const book = (tell: TripTopic) => ({ isCancelled: false, tell })
  const cancel = (tell: TripTopic) => ({ isCancelled: true, tell })

  switch (service) {
    case 'hotel':
      return Promise.all([
        on('trip-asked', (trip) => {
          validate(trip)
          return book('room-booked')
        }),
        on('seat-freed', () => cancel('room-freed')),
      ])
    case 'airline':
      return Promise.all([
        on('room-booked', () => book('seat-booked')),
        on('not-paid', () => cancel('seat-freed')),
      ])
    default:
      return Promise.all([
        on('seat-booked', (trip) => (refusalOf(service, trip) ? cancel('not-paid') : book('paid'))),
      ])
  }
}
