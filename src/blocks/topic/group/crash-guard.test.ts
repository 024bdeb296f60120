import { expect, test, vi } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

test.for([
  [1, 3],
  [5, 5],
] as const)(
  'with %i attempts, only the event that crashes its process is dead-lettered',
  ([attempts, recorded]) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const topic = start().dure.topic<string>('t', { key: (data) => data[0]! })
      for (const data of ['a1', 'b1', 'b-crash', 'b2', 'c1']) await topic.publish(data)
      const handled = new Set<string>()
      let crashes = 0
      for (let restart = 0; restart < 10; restart++) {
        const { store, kill } = start()
        // Suspects take turns within one runtime.
        const dure = new Dure(store, { ...runtime })
        let isAlive = true
        const handle = async ({ data }: { data: string }): Promise<void> => {
          // The other keys are still running at the time of the crash.
          if (data[0] !== 'b') await sleep(3_000)
          if (isAlive && data === 'b-crash') {
            isAlive = false
            crashes++
            kill()
          }
          if (isAlive) handled.add(data)
          else await new Promise(() => {})
        }
        await dure.topic<string>('t').subscribe('g', handle, { attempts, concurrency: 3 })
        await sleep(60_000)
        if (isAlive) break
      }
      expect(crashes).toBe(recorded + 1)
      expect([...handled].sort()).toEqual(['a1', 'b1', 'b2', 'c1'])
      const letters = []
      for await (const letter of topic.deadLetters('g')) letters.push(letter)
      expect(letters).toMatchObject([
        { data: 'b-crash', attempts: recorded, error: expect.stringContaining('crashed') },
      ])
    }),
)

test('attempts are not recorded after a graceful shutdown', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const topic = dure.topic('t')
    const handle = vi.fn()
    const first = await topic.subscribe('g', handle)
    await sleep(1_000)
    await first.close()
    await topic.publish(1)
    const put = vi.spyOn(store, 'put')
    await using _second = await topic.subscribe('g', handle)
    await sleep(1_000)
    expect([handle.mock.calls.length, put.mock.calls.length]).toEqual([1, 0])
  }))
