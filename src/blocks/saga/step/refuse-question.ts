import type { StepScheduler } from '../execution/step-scheduler.ts'
import { putReply, replyKey } from '../storage/replies.ts'

/** Lets the caller of `run.ask` fail, instead of waiting for a reply that will not come. */
export async function refuseQuestion(
  { context, journal }: StepScheduler,
  replyTo: string,
  refusal: string,
): Promise<void> {
  const { saga, id, claim } = journal.claimed
  const operations = [putReply(replyKey(saga, id, replyTo), { refusal })]
  // If the claim is lost, the next worker gets here again.
  await journal.withRetries(() => context.store.commit({ comparisons: [claim], operations }))
}

/** The next generation has no way to reply to the questions that this one has taken. */
export async function refuseOpenQuestions(scheduler: StepScheduler): Promise<void> {
  for (const [step, replyTo] of scheduler.mailbox.questions)
    if (scheduler.journal.steps.get(step)?.end === undefined)
      await refuseQuestion(scheduler, replyTo, 'it took the message, and then continued as new')
}
