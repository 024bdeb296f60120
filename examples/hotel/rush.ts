import { setTimeout as sleep } from 'node:timers/promises'
import { checkLinearizable, HistoryRecorder } from 'dure/verify'
import type { Reception } from './choices.ts'
import { median } from './median.ts'
import { type Asked, oneDesk, type Told } from './one-desk.ts'

const POLL_MS = 100
const POLLS_MAX = 300

export interface Rush {
  readonly sold: number
  /** Rooms that were confirmed to more than one guest. */
  readonly soldTwice: number
  /** Requests that were answered with `accepted` instead of a decision. */
  readonly accepted: number
  /** Accepted requests whose room went to another guest. */
  readonly refusedLater: number
  /** Rooms for which two desks report different guests immediately afterwards. */
  readonly disputed: number
  /** The linearizability checker's verdict on whether a single desk could have given all these decisions. */
  readonly verdict: string
  /** The median time until a guest knows the decision. */
  readonly medianMs: number
}

/** Several guests try to book each room concurrently, each at a different desk. */
export async function rush(
  desks: readonly Reception[],
  rooms: number,
  wait: (delayMs: number) => Promise<void> = sleep,
): Promise<Rush> {
  const tookMs: number[] = []
  const recorder = new HistoryRecorder<Asked, Told>()
  const counts = { sold: 0, soldTwice: 0, accepted: 0, refusedLater: 0, disputed: 0 }
  let clients = 0

  async function recorded<Answer extends Told>(asked: Asked, ask: () => Promise<Answer>): Promise<Answer> {
    const operation = recorder.start(clients++, asked)
    const answer = await ask()
    operation.complete(answer)
    return answer
  }

  /** A guest whose request was only accepted keeps asking who has the room. */
  async function awaitOwner(desk: Reception, room: string): Promise<string> {
    for (let poll = 0; poll < POLLS_MAX; poll++) {
      const owner = await desk.guestIn(room)
      if (owner !== undefined) return owner
      await wait(POLL_MS)
    }
    throw new Error(`${room} was still free after ${POLLS_MAX} reads: check that a consumer is running`)
  }

  async function book(desk: Reception, room: string, guest: string): Promise<boolean> {
    const startMs = performance.now()
    let answer = await desk.book(room, guest)
    if (answer === 'accepted') {
      counts.accepted++
      answer = (await awaitOwner(desk, room)) === guest
      if (!answer) counts.refusedLater++
    }
    tookMs.push(performance.now() - startMs)
    return answer
  }

  async function sell(room: string): Promise<void> {
    const told = await Promise.all(
      desks.map((desk, at) => {
        const guest = `guest-${at}`
        return recorded({ room, guest }, () => book(desk, room, guest))
      }),
    )
    const owners = told.filter(Boolean).length
    if (owners > 0) counts.sold++
    if (owners > 1) counts.soldTwice++
    const named = await Promise.all(
      desks.map((desk) => recorded({ room }, async () => (await desk.guestIn(room)) ?? '')),
    )
    if (new Set(named).size > 1) counts.disputed++
  }

  await Promise.all(Array.from({ length: rooms }, (_, index) => sell(`room-${index}`)))
  const { verdict } = checkLinearizable(recorder.history(), oneDesk)
  return { ...counts, verdict, medianMs: median(tookMs) }
}
