import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { scanControls } from './key-page.ts'

test('listing the paused keys reads none of the keys that only have limits', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    const queue = dure.queue('hooks')
    for (let i = 0; i < 200; i++) await queue.key(`tenant-${i}`).setLimits({ concurrency: 2 })
    await queue.key('acme').pause()
    const range = store.range.bind(store)
    let rows = 0
    vi.spyOn(store, 'range').mockImplementation(async function* (...args) {
      for await (const row of range(...args)) {
        rows++
        yield row
      }
    })

    const { controls, last } = await scanControls(store, 'hooks', 'paused', { after: '', limit: 10 })

    expect([controls.map(({ key }) => key), last]).toEqual([['acme'], undefined])
    expect(rows).toBe(1)
  }))
