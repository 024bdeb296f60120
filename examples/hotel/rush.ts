import { checkLinearizable, HistoryRecorder } from 'dure/verify'
import type { Desk } from './desk.ts'
import { type Asked, oneDesk, type Told } from './one-desk.ts'

export interface Rush {
  readonly sold: number
  /** Rooms that were confirmed to more than one guest. */
  readonly soldTwice: number
  /** Rooms for which two desks report different guests immediately afterwards. */
  readonly disputed: number
  /** The linearizability checker's verdict on whether a single desk could have given all these responses. */
  readonly verdict: string
  /** The median latency of a booking. */
  readonly medianMs: number
}

/** Several guests try to book each room concurrently, each at a different desk. */
export async function rush(desks: readonly Desk[], rooms: number): Promise<Rush> {
  const tookMs: number[] = []
  const recorder = new HistoryRecorder<Asked, Told>()
  async function recorded<Answer extends Told>(
    desk: number,
    asked: Asked,
    ask: () => Promise<Answer>,
  ): Promise<Answer> {
    const operation = recorder.start(desk, asked)
    const answer = await ask()
    operation.complete(answer)
    return answer
  }
  let [sold, soldTwice, disputed] = [0, 0, 0]
  for (let i = 0; i < rooms; i++) {
    const room = `room-${i}`
    const told = await Promise.all(
      desks.map(async (desk, at) => {
        const guest = `guest-${at}`
        const beganMs = performance.now()
        const isTheirs = await recorded(at, { room, guest }, () => desk.book(room, guest))
        tookMs.push(performance.now() - beganMs)
        return isTheirs
      }),
    )
    const owners = told.filter(Boolean).length
    if (owners > 0) sold++
    if (owners > 1) soldTwice++
    const named = await Promise.all(
      desks.map((desk, at) => recorded(at, { room }, async () => (await desk.guestIn(room)) ?? '')),
    )
    if (new Set(named).size > 1) disputed++
  }
  const medianMs = tookMs.sort((left, right) => left - right)[tookMs.length >> 1] ?? 0
  const { verdict } = checkLinearizable(recorder.history(), oneDesk)
  return { sold, soldTwice, disputed, verdict, medianMs }
}
