import type { Dure } from 'dure'
import { isIsoDate } from './trip.ts'
import { topicOf } from './trip-by-events.ts'

export interface Repair {
  readonly guest: string
  readonly found: string | undefined
  /** Missing if the event has stayed a dead letter. */
  readonly corrected?: string
}

/** Corrects a date such as `2027.3.1`. An ambiguous one, such as `03/01/2027`, is not guessed. */
function correctDate(date: string): string | undefined {
  const [, year, month, day] = /^(\d{4})[./](\d\d?)[./](\d\d?)$/.exec(date) ?? []
  if (year === undefined) return undefined
  const corrected = `${year}-${month!.padStart(2, '0')}-${day!.padStart(2, '0')}`
  return isIsoDate(corrected) ? corrected : undefined
}

/**
 * The error processor: replays the hotel's dead letters that it can correct, and leaves the others for a person. An
 * application would call it from `dure.schedule`.
 */
export async function repairDeadLetters(dure: Dure): Promise<Repair[]> {
  const repairs: Repair[] = []
  for await (const letter of topicOf(dure, 'trip-asked').deadLetters('hotel')) {
    const { guest, checkIn: found } = letter.data
    const corrected = found === undefined ? undefined : correctDate(found)
    if (corrected === undefined) repairs.push({ guest, found })
    // Only the hotel gets the event again. `replay` returns false if another processor was faster.
    else if (await letter.replay({ data: { ...letter.data, checkIn: corrected } }))
      repairs.push({ guest, found, corrected })
  }
  return repairs
}
