import type { Dure, Saga, Step } from 'dure'

export interface Trip {
  /** Unique for ever, because the services store their bookings under it. Use it as the saga's id, too. */
  readonly id: string
  readonly guest: string
  readonly card: string
  /** The day of arrival, as `YYYY-MM-DD`. */
  readonly checkIn?: string
}

/** Whether this is a day of the calendar, written as `YYYY-MM-DD`. */
export const isIsoDate = (date: string): boolean => new Date(date).toJSON()?.slice(0, 10) === date

/** The address of each service, which the service registers when it starts. */
export const addressesOf = (dure: Dure) => dure.keyspace<string>('addresses')

/** A service has rejected the booking. This is the only error that cancels a trip. */
class Refused extends Error {}

/**
 * The statuses with which a service rejects the booking itself. All others are retried: a timeout (408), a rate limit
 * (429) or a proxy's 404 during a deploy says nothing about the trip.
 */
const REFUSALS = [400, 402, 409, 422]

/** Room, seat and payment: all of them, or none. */
export function tripOf(dure: Dure): Saga<Trip, string> {
  const addresses = addressesOf(dure)

  const ask = async (method: 'PUT' | 'DELETE', service: string, trip: Trip, { signal }: Step) => {
    const { value: url } = await addresses.get(service)
    if (url === undefined) throw new Error(`the ${service} has not started yet`)
    const path = `/bookings/${encodeURIComponent(trip.id)}`
    const body = method === 'PUT' ? { body: JSON.stringify(trip) } : {}
    // A redirect could lead to a maintenance page, whose 200 would count as a booking.
    const response = await fetch(`${url}${path}`, { method, signal, redirect: 'manual', ...body })
    const answer = await response.text()
    if (REFUSALS.includes(response.status)) throw new Refused(answer)
    if (!response.ok) throw new Error(`the ${service} responded with ${response.status}: ${answer}`)
    return answer
  }

  return dure.saga(
    'trip',
    async (steps, trip: Trip) => {
      const book = (name: string, service: string) =>
        steps.step(name, (step) => ask('PUT', service, trip, step), {
          undo: (step) => ask('DELETE', service, trip, step),
        })
      const room = await book('room', 'hotel')
      const seat = await book('seat', 'airline')
      await book('pay', 'bank')
      return `${room}, ${seat}`
    },
    { undoOn: [Refused] },
  )
}
