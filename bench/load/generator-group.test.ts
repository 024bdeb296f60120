import { expect, test } from 'vitest'
import { Histogram } from '../measurement/histogram.ts'
import { GeneratorGroup } from './generator-group.ts'
import type { Load, LoadResult } from './load.ts'

test('processes share a load with different seeds, and their rates and latencies are combined', async () => {
  const loads: Load[] = []
  const generator = (calls: number, latencyMs: number) => ({
    run: async (load: Load, latencies?: Histogram) => {
      loads.push(load)
      const own = new Histogram()
      for (let i = 0; i < calls; i++) own.record(latencyMs)
      latencies?.merge(JSON.parse(JSON.stringify(own.toData())))
      return {
        operations: calls,
        operationsPerSecond: calls,
        clientCores: 0.25,
        serverCores: 1,
        errors: 0,
      } as LoadResult
    },
  })
  const group = new GeneratorGroup([generator(98, 1), generator(2, 50)])
  const load: Load = {
    operation: 'put',
    inFlight: 2,
    warmUpMs: 0,
    measureMs: 1_000,
    operationsMax: 200,
    keys: 10,
    seed: 1,
  }
  const result = await group.run(load)
  expect(loads).toMatchObject([
    { inFlight: 1, operationsMax: 100, seed: 2 },
    { inFlight: 1, operationsMax: 100, seed: 3 },
  ])
  expect(result).toMatchObject({ operationsPerSecond: 100, maximumMs: 50, clientCores: 0.5, serverCores: 1 })
  expect(result.p50Ms).toBeCloseTo(1, 1)
  expect(result.p99Ms).toBeCloseTo(50, 0)
  await expect(group.run({ ...load, inFlight: 3 })).rejects.toThrow('cannot be shared equally')
})
