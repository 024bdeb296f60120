import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { guardReporter } from './breaker-rows.ts'
import { listBreakers } from './inspect.ts'

test('an open breaker is listed while its process lives, and not for long afterwards', () =>
  inVirtualTime(async ({ runtime, separateStore, sleep }) => {
    const store = separateStore()
    const alive = new Set(['killed', 'running', 'recovered'])
    const start = (name: string) => {
      const statisticsTimer = (delayMs: number, fire: () => void) =>
        runtime.timer(delayMs, () => alive.has(name) && fire())
      const report = guardReporter(
        { store, runtime: Object.assign(Object.create(runtime), { statisticsTimer }) },
        name,
      )
      report('open')
      return report
    }
    const listed = async () =>
      (await Array.fromAsync(listBreakers(store, {}))).map(({ service, state }) => `${service} ${state}`)
    const [, , recovered] = [...alive].map(start)
    await sleep(60_000)
    expect(await listed()).toEqual(['killed open', 'recovered open', 'running open'])
    alive.delete('killed')
    recovered!('closed')
    await sleep(25_000)
    expect(await listed()).toEqual(['recovered closed', 'running open'])
    alive.clear()
  }))
