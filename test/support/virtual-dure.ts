import { onTestFinished } from 'vitest'
import { recordingLogger } from '../../src/blocks/core/testing/recording-logger.ts'
import { testDure } from '../../src/proof/test-dure/test-dure.ts'

export const MINUTE = 60_000
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR

export const range = (count: number): number[] => [...Array(count).keys()]

export function fail(message = 'it failed'): never {
  throw new Error(message)
}

/** Opens Dure on a virtual clock until the test ends. */
export async function start() {
  const logger = recordingLogger()
  const dure = await testDure({ logger, realWaitMs: 0 })
  onTestFinished(() => dure.close({ timeoutMs: 0 }))
  const logged = (event: string) => logger.entries.filter((entry) => entry.event === event)
  return { dure, logged }
}
