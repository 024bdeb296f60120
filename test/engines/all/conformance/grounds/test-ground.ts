import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { cases } from '../../../../../src/ports/key-value/conformance/cases.ts'
import type { CaseResult } from '../../../../../src/ports/key-value/conformance/run-cases.ts'
import type { Ground } from './ground.ts'

/** A test for each conformance case, on one engine. */
export function testGround(name: string, open: () => Promise<Ground>): void {
  describe(name, () => {
    let ground: Ground | undefined
    const results = new Map<string, CaseResult>()
    // The cases run concurrently, so that their real-time waits overlap.
    beforeAll(async () => {
      ground = await open()
      for (const result of await ground.run()) results.set(result.name, result)
    })
    afterAll(() => ground?.close())

    it.each(cases.map(({ name }) => name))('%s', (name) => {
      const { verdict, reason } = results.get(name)!
      expect(verdict, reason).toBe('ok')
    })
  })
}
