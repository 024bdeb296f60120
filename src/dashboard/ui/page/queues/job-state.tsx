import type { JobSummary } from '../../../../server/api/blocks/job-schemas.ts'
import { queueMessages } from '../../view/messages/queue-messages.ts'
import { localized } from '../language.tsx'
import { Badge, type Tone } from '../shell/parts.tsx'

export const queueText = localized(queueMessages)

export type JobState = JobSummary['state']

/** The job states for which a queue reports counts. Jobs in other states have ended, and need no operator action. */
export const COUNTED_STATES = ['waiting', 'delayed', 'running', 'failed'] as const
export type CountedState = (typeof COUNTED_STATES)[number]
export const isCounted = (state: string | undefined): state is CountedState =>
  COUNTED_STATES.some((each) => each === state)

/** The title of the jobs in a state. Of the failed jobs, the counts and lists include only the dead letters. */
export const titleOf = (state: JobState): string =>
  state === 'failed' ? queueText.value.deadLetters : queueText.value.states[state]

const tones: Readonly<Record<JobState, Tone>> = {
  waiting: 'warn',
  delayed: 'neutral',
  running: 'busy',
  done: 'good',
  failed: 'bad',
  cancelled: 'neutral',
  expired: 'neutral',
}

export const StateBadge = ({ of }: { readonly of: JobState }) => (
  <Badge tone={tones[of]}>{queueText.value.states[of]}</Badge>
)
