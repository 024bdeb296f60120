import { expect, test, vi } from 'vitest'
import { type Dure, open } from '../../../src/entries/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

// These tests are too large for the reference model, which is not built for speed.

const PATIENT = { timeout: 60_000 }

async function openDirectory(): Promise<Dure> {
  const directory = temporaryDirectory('groups')
  return open({ directory })
}

test('another key passes a backlog of 100,000 events, which then drains in order', PATIENT, async () => {
  await using dure = await openDirectory()
  const readings = dure.topic<number>('readings', { key: (n) => (n < 0 ? 'fine' : 'broken') })
  for (let from = 0; from < 100_000; from += 5_000)
    await Promise.all(
      Array.from({ length: 5_000 }, (_, i) => readings.publish(from + i, { timeoutMs: 30_000 })),
    )
  await readings.publish(-1)
  let isBroken = true
  let next = 0
  const store = ({ data }: { readonly data: number }): void => {
    if (data < 0) isBroken = false
    else if (isBroken) throw new Error('unknown device')
    else next = data === next ? next + 1 : Number.NaN
  }
  await using _member = await readings.subscribe('store', store, { attempts: 100 })
  await expect.poll(() => next, PATIENT).toBe(100_000)
})

test(
  'a client runs more groups than one lease has room for, and can still take a lock',
  PATIENT,
  async () => {
    await using dure = await openDirectory()
    const topics = Array.from({ length: 300 }, (_, i) => dure.topic(`t${i}`))
    const handle = vi.fn()
    const members = await Promise.all(topics.map((topic) => topic.subscribe('g', handle)))
    await Promise.all(topics.map((topic) => topic.publish(1, { timeoutMs: 30_000 })))
    await expect.poll(() => handle.mock.calls.length, PATIENT).toBe(topics.length)
    expect(await dure.lock('l', () => 'taken', { waitMs: 10_000 })).toBe('taken')
    await Promise.all(members.map((member) => member[Symbol.asyncDispose]()))
    expect((await dure.health()).workers).toEqual([])
  },
)
