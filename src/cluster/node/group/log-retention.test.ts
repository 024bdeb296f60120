import { expect, test } from 'vitest'
import { limitRetainedLog } from './log-retention.ts'

const MIB = 1 << 20

test.for([
  { free: 190, retained: 0, limit: 0 },
  { free: 130, retained: 60, limit: 0 },
  { free: 556, retained: 0, limit: 100 },
  { free: 456, retained: 100, limit: 100 },
  { free: 100_000, retained: 0, limit: 1_524 },
])('with $free MiB free and $retained MiB retained, the limit is $limit MiB', ({ free, retained, limit }) => {
  const limits: number[] = []
  const log = {
    retainedBytes: retained * MIB,
    limitRetained: (bytes: number) => void limits.push(bytes / MIB),
  }
  limitRetainedLog(log, { freeBytes: free * MIB, sizeBytes: 200_000 * MIB, tablesBytes: 500 * MIB })
  expect(limits).toEqual([limit])
})
