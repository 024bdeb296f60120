import type { Dure, Saga, Step } from 'dure'

export interface Trip {
  readonly guest: string
  readonly card: string
}

/** The address of each service, which the service registers when it starts. */
export const addressesOf = (dure: Dure) => dure.keyspace<string>('addresses')

/** A permanent rejection, which must not be retried. */
class Refused extends Error {}

/** Room, seat and payment: all of them, or none. */
export function tripOf(dure: Dure): Saga<Trip, string> {
  const addresses = addressesOf(dure)

  const ask = async (method: 'PUT' | 'DELETE', service: string, trip: Trip, { key, signal }: Step) => {
    const { value: url } = await addresses.get(service)
    if (url === undefined) throw new Error(`the ${service} has not started yet`)
    const path = `/bookings/${encodeURIComponent(key)}`
    const body = method === 'PUT' ? { body: JSON.stringify(trip) } : {}
    const response = await fetch(`${url}${path}`, { method, signal, ...body })
    const answer = await response.text()
    if (response.status >= 400 && response.status < 500) throw new Refused(answer)
    if (!response.ok) throw new Error(answer)
    return answer
  }

  return dure.saga('trip', async (steps, trip: Trip) => {
    const book = (name: string, service: string) =>
      steps.step(name, (step) => ask('PUT', service, trip, step), {
        undo: (step) => ask('DELETE', service, trip, step),
        attempts: 100,
        onError: (error) => (error instanceof Refused ? 'fail' : 'retry'),
      })
    const room = await book('room', 'hotel')
    const seat = await book('seat', 'airline')
    await book('pay', 'bank')
    return `${room}, ${seat}`
  })
}
