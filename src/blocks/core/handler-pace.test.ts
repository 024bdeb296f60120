import { expect, test } from 'vitest'
import type { BlockContext } from './block-context.ts'
import { HandlerPace } from './handler-pace.ts'

/** Node's timers, without the `pollTimer` of virtual time, in which no handler gets a head start. */
function eventLoop() {
  let nowMs = 0
  const timers = new Set<{ dueMs: number; fire: () => void }>()
  const time = {
    clock: { monotonicMs: () => nowMs },
    timer(delayMs: number, fire: () => void) {
      const timer = { dueMs: nowMs + delayMs, fire }
      timers.add(timer)
      return { cancel: () => void timers.delete(timer) }
    },
  }
  return {
    pace: new HandlerPace({ runtime: { ...time, lagProbe: time } } as unknown as BlockContext),
    sleep: (delayMs: number) => new Promise<void>((resolve) => time.timer(delayMs, resolve)),
    compute: (durationMs: number) => void (nowMs += durationMs),
    /** Lets time pass, and then runs the timers that are due. */
    async iterate(durationMs: number) {
      await new Promise(setImmediate)
      nowMs += durationMs
      for (const timer of [...timers]
        .filter(({ dueMs }) => dueMs <= nowMs)
        .sort((a, b) => a.dueMs - b.dueMs)) {
        if (timers.delete(timer)) timer.fire()
        await new Promise(setImmediate)
      }
    },
  }
}

test.for([300, 550, 1_000])(
  'a burst starts within four chunks of %i ms that other code computes',
  async (chunkMs) => {
    const { pace, sleep, iterate } = eventLoop()
    void pace.run(() => sleep(60_000))
    await iterate(chunkMs)
    let startedCount = 0
    const handler = () => {
      startedCount++
      return sleep(50)
    }
    for (let count = 0; count < 20; count++) void pace.run(handler)
    for (let count = 0; count < 4; count++) await iterate(chunkMs)
    expect(startedCount).toBe(20)
  },
)

test.for([60_000, 3_000, 500])(
  'handlers that compute after a quick call get a head start each, with another block every %i ms',
  async (everyMs) => {
    const { pace, sleep, compute, iterate } = eventLoop()
    const blockLater = (): void =>
      void sleep(everyMs)
        .then(() => compute(400))
        .then(blockLater)
    blockLater()
    const computedAmong: number[] = []
    const handler = async () => {
      await sleep(2)
      computedAmong.push(pace.watch!.runningCount)
      compute(1_000)
    }
    for (let count = 0; count < 20; count++) void pace.run(handler)
    while (computedAmong.length < 15) await iterate(1)
    expect(computedAmong).toEqual(Array(15).fill(1))
  },
)
