/** Parts 5 to 8: the services book each trip through the events of `trip-by-events.ts`, without the agency. */
import { repairDeadLetters } from '../error-processor.ts'
import { heading, quote, say, table } from '../terminal.ts'
import type { Trip } from '../trip.ts'
import { topicOf, tripTopics } from '../trip-by-events.ts'
import { waitUntil } from '../wait-until.ts'
import { capitalize, type Stage, tripFor } from './stage.ts'

const request = ({ dure }: Stage, trip: Trip): Promise<unknown> => topicOf(dure, 'trip-asked').publish(trip)

const showEvents = (stage: Stage, { id }: Trip): Promise<void> =>
  stage.showCommand('saga', 'events', tripTopics.join(), id)

function untilEvent({ dure }: Stage, { id }: Trip, wanted: (typeof tripTopics)[number]): Promise<void> {
  const trips = dure.choreography(tripTopics.map((name) => topicOf(dure, name)))
  return waitUntil(`${id} has the event ${wanted}`, async () => {
    const events = (await trips.get(id))?.events ?? []
    return events.some(({ topic }) => topic === wanted)
  })
}

export async function showChoreography(stage: Stage): Promise<void> {
  const text = stage.text.choreography
  heading(5, text.title)
  say(text.plan)
  await Promise.all([stage.agency.end('SIGTERM'), stage.bank.end(stage.signal)])
  const trip = tripFor('erin')
  await request(stage, trip)
  await untilEvent(stage, trip, 'seat-booked')
  await showEvents(stage, trip)
  say(text.legend)
  await stage.bank.start()
  await untilEvent(stage, trip, 'paid')
  await stage.conclude('erin', 3, text.why)
}

export async function showErrorProcessor(stage: Stage): Promise<void> {
  const text = stage.text.errorProcessor
  const grace = { ...tripFor('grace'), checkIn: '2027.3.1' }
  const heidi = { ...tripFor('heidi'), checkIn: 'next Friday' }
  const countDeadLetters = async (): Promise<number> =>
    (await Array.fromAsync(topicOf(stage.dure, 'trip-asked').deadLetters('hotel'))).length
  heading(6, text.title)
  say(text.plan(grace.checkIn, heidi.checkIn))
  await Promise.all([request(stage, grace), request(stage, heidi)])
  await waitUntil('both requests are dead letters', async () => (await countDeadLetters()) === 2)
  await stage.showCommand('dead-letter', 'list', 'hotel')

  say(text.processing)
  const repairs = await repairDeadLetters(stage.dure)
  const rows = repairs.map(({ guest, found = '', corrected }) => [
    capitalize(guest),
    found,
    corrected === undefined ? text.kept : text.replayed(corrected),
  ])
  console.log(`${table([text.columns, ...rows])}\n`)
  await untilEvent(stage, grace, 'paid')
  await stage.conclude('grace', 3, text.whyRepaired)
  await stage.conclude('heidi', 0, text.whyKept(await countDeadLetters()))
}

export async function showCompensationByEvents(stage: Stage): Promise<void> {
  const text = stage.text.compensationByEvents
  heading(7, text.title)
  say(text.plan)
  const trip = tripFor('frank', 'empty')
  await request(stage, trip)
  await untilEvent(stage, trip, 'room-freed')
  await showEvents(stage, trip)
  await stage.conclude('frank', 0, text.why)
}

export async function showTrace({ text, dure, hotel, airline, bank, traces }: Stage): Promise<void> {
  heading(8, text.trace.title)
  say(text.trace.plan)
  // A process sends its last spans when it closes Dure.
  await Promise.all([dure.close(), ...[hotel, airline, bank].map((service) => service.end('SIGTERM'))])
  const lines = traces.describe('publish trip-asked')
  quote(lines.join('\n'))
  say(text.trace.legend)
  const spans = lines.slice(1)
  const processes = new Set(spans.map((line) => line.split(' ')[0])).size
  say(`${text.trace.seen(spans.length, processes)} ${processes > 1 ? text.trace.why : text.unexpected}`)
}
