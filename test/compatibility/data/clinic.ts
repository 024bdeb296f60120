import type { Dure } from '../../../src/entries/index.ts'

export type Clinic = ReturnType<typeof defineClinic>

/**
 * An application in the test data that pauses keys and gives them their own limits, as `7cdaf104` first could. The data of a job
 * and the input of a run start with their key: `acme/1`.
 *
 * `effect` stands for a call to another service. It receives the key of a step, and may hang.
 */
export function defineClinic(dure: Dure, effect: (name: string) => unknown) {
  const key = (data: string) => data.split('/')[0]!
  const handler = async ({ key }: { readonly key: string }) => void (await effect(key))
  return {
    referrals: dure.queue<string, string>('referrals', { key, perKey: { concurrency: 1 } }),
    /** It has no `perKey`, so only a key's own limits apply. */
    reminders: dure.queue<string, string>('reminders', { key }),
    treatment: dure.saga(
      'treatment',
      async (steps, _patient: string) => {
        await steps.step('admit', handler)
        const consent = await steps.receive<string>('consent')
        await steps.step('treat', handler)
        return consent
      },
      { key, undoOn: [] },
    ),
    checkup: dure.saga('checkup', (steps) => steps.step('examine', handler), { undoOn: [] }),
  }
}
