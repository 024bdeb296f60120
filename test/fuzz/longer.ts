import type { Parameters, Property } from 'fast-check'
import { vi } from 'vitest'

/** `DURE_FUZZ=100` runs each property test with a hundred times as many inputs as usual. */
const factor = Number(process.env.DURE_FUZZ)
if (factor > 1) {
  vi.doMock('fast-check', async (load) => {
    const fc = (await load()) as typeof import('fast-check')
    const USUAL = 100
    const longer = <Value>(given: Parameters<Value> = {}): Parameters<Value> => ({
      ...given,
      numRuns: (given.numRuns ?? USUAL) * factor,
    })
    const assert = (property: Property<unknown>, given?: Parameters<unknown>) =>
      fc.assert(property, longer(given))
    return { ...fc, assert }
  })
}
