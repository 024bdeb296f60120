import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import type { Dure } from '../../../src/entries/index.ts'

const PATIENT = { timeoutMs: 30_000 }

/** The behaviour of `keyspace.getMany` that every engine must show. `clients` returns clients of one store. */
export function getManySuite(clients: () => readonly [Dure, Dure]): void {
  describe('getMany', () => {
    test('returns what get returns for any number of keys, including missing and repeated ones', async () => {
      const [writer, reader] = clients().map((dure) => dure.keyspace<number>('many-order'))
      const written = [0, 127, 128, 1_024, 1_099]
      for (const i of written) await writer!.put(`키${i}`, i)
      const numbers = [...Array(1_100).keys(), 0]
      const entries = await reader!.getMany(
        numbers.map((i) => `키${i}`),
        PATIENT,
      )
      expect(entries.map(({ value }) => value)).toEqual(
        numbers.map((i) => (written.includes(i) ? i : undefined)),
      )
      expect(entries.slice(0, 2)).toEqual([await reader!.get('키0'), await reader!.get('키1')])
      expect(await reader!.getMany([])).toEqual([])
    })

    test('returns more data than fits in one message', async () => {
      const texts = clients()[0].keyspace<string>('many-large')
      await texts.put('large', 'x'.repeat(900_000), PATIENT)
      const entries = await texts.getMany(Array(10).fill('large'), PATIENT)
      expect(entries.map(({ value }) => value?.length)).toEqual(Array(10).fill(900_000))
    })

    test('refuses invalid arguments, and names a value that fails the schema', async () => {
      const [dure] = clients()
      await dure.keyspace('many-invalid').put('word', 'seven')
      const numbers = dure.keyspace('many-invalid', { schema: z.number() })
      await expect(numbers.getMany(['a', 'word'])).rejects.toMatchObject({
        code: 'corrupt',
        message: expect.stringContaining('word'),
      })
      for (const keys of ['a', [''], [7], Array(1), ['a'.repeat(2_000)]])
        await expect(numbers.getMany(keys as string[])).rejects.toMatchObject({ code: 'invalid' })
      await expect(numbers.getMany(['a'], { signal: AbortSignal.abort() })).rejects.toMatchObject({
        code: 'aborted',
      })
    })
  })
}
