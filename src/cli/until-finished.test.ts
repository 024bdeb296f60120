import { expect, test } from 'vitest'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { DureError } from '../foundation/errors.ts'
import type { CommandContext } from './command-context.ts'
import { untilFinished } from './until-finished.ts'

const context = {
  shell: { interrupted: new AbortController().signal, stderr: { write() {} } },
  styles: { stderr: (_: string, text: string) => text },
} as unknown as CommandContext

const noMajority = new DureError('timeout', 'no majority responded in time: nothing was changed; try again', {
  retryable: true,
})

/** The result or the error of a wait whose polls throw `error` for a while. */
async function afterOutage(error: DureError, outageMs: number): Promise<unknown> {
  let found: unknown
  await inVirtualTime(async ({ runtime }) => {
    const endsMs = runtime.clock.monotonicMs() + outageMs
    const poll = async () => {
      if (runtime.clock.monotonicMs() < endsMs) throw error
      return { result: 'finished' }
    }
    found = await untilFinished(context, 'split', poll, runtime).catch((thrown: unknown) => thrown)
  })
  return found
}

test('a command waits out a short loss of the majority', async () => {
  expect(await afterOutage(noMajority, 8_000)).toBe('finished')
})

test('after a long one, it says that the change continues', async () => {
  expect(await afterOutage(noMajority, 60_000)).toMatchObject({
    code: 'timeout',
    outcome: 'unknown',
    message:
      'stopped waiting: no majority responded in time. The split continues in the background, and dure status shows it',
  })
})

test('it says so at once if a poll is refused', async () => {
  const refusal = new DureError('forbidden', 'the token has expired. Nothing was changed')
  expect(await afterOutage(refusal, 1)).toMatchObject({
    code: 'forbidden',
    outcome: 'unknown',
    message: expect.stringContaining('the token has expired. The split continues'),
  })
})
