import { z } from 'zod'
import { dure } from '../connections.ts'
import { callProvider, retryUnlessDeclined } from '../providers.ts'

export const mails = dure.queue('mails', {
  schema: z.object({ to: z.email(), subject: z.string(), text: z.string() }),
})

export const workOnMails = () =>
  mails.work(
    async (job) => {
      // A job runs at least once. Its id is the same in every attempt, so the provider can drop a repeat.
      await callProvider('/mails', job.data, { idempotencyKey: job.id, signal: job.signal })
    },
    { concurrency: 10, onError: retryUnlessDeclined },
  )
