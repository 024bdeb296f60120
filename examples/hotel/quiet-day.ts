import type { Reception } from './choices.ts'
import { median } from './median.ts'

export interface QuietDay {
  /** The median time until a guest has the desk's answer. */
  readonly bookingMs: number
  /** The median time of a read. */
  readonly readMs: number
  readonly reads: number
  /** Reads that began after the guest had the answer, and still found the room free. */
  readonly staleReads: number
}

/** One guest books each room. As soon as the desk has answered, the other desks look the room up. */
export async function quietDay(desks: readonly Reception[], rooms: number): Promise<QuietDay> {
  const bookingsMs: number[] = []
  const readsMs: number[] = []
  async function bookAndLookUp(index: number): Promise<(string | undefined)[]> {
    const room = `quiet-${index}`
    const desk = desks[index % desks.length]!
    await timed(bookingsMs, () => desk.book(room, 'guest'))
    const others = desks.filter((other) => other !== desk)
    return Promise.all(others.map((other) => timed(readsMs, () => other.guestIn(room))))
  }
  const found = (await Promise.all(Array.from({ length: rooms }, (_, index) => bookAndLookUp(index)))).flat()
  return {
    bookingMs: median(bookingsMs),
    readMs: median(readsMs),
    reads: found.length,
    staleReads: found.filter((guest) => guest === undefined).length,
  }
}

async function timed<Result>(timesMs: number[], call: () => Promise<Result>): Promise<Result> {
  const startMs = performance.now()
  const result = await call()
  timesMs.push(performance.now() - startMs)
  return result
}
