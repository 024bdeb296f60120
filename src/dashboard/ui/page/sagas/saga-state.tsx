import type { RunState, RunStep, RunSummary } from '../../../../server/api/blocks/saga-routes.ts'
import { href, type Query } from '../../view/address.ts'
import { sagaMessages } from '../../view/messages/saga-messages.ts'
import { localized } from '../language.tsx'
import { apiPath } from '../shell/api.ts'
import { Badge, type Tone } from '../shell/parts.tsx'

export const sagaText = localized(sagaMessages)

export const runHref = ({ saga, id }: Pick<RunSummary, 'saga' | 'id'>): string =>
  href(['sagas', saga, 'runs', id])

/** The route and the query of a list of runs. The state `failed` selects the recent failures of all keys. */
export const runsRequest = (saga: string, { state, key }: Query): readonly [string, Query] =>
  state === 'failed'
    ? [apiPath`/v1/sagas/${saga}/failures`, {}]
    : [apiPath`/v1/sagas/${saga}/runs`, { state, key, newest_first: 'true' }]

export const tones: Readonly<Record<RunState | RunStep['state'] | 'cancelled', Tone>> = {
  running: 'busy',
  waiting: 'warn',
  undoing: 'warn',
  undone: 'neutral',
  stopped: 'neutral',
  skipped: 'warn',
  'undo-skipped': 'warn',
  done: 'good',
  stuck: 'bad',
  failed: 'bad',
  cancelled: 'neutral',
}

export const StateBadge = ({ of }: { readonly of: keyof typeof tones }) => (
  <Badge tone={tones[of]}>{sagaText.value.states[of]}</Badge>
)

/** Whether a saga run is compensating. That includes a `waiting` or `stuck` run that will retry a compensation. */
export const isCompensating = ({ state, waits_for }: RunSummary): boolean =>
  state === 'undoing' || waits_for.some((name) => name.startsWith('undo '))

export const RunBadge = ({ run }: { readonly run: RunSummary }) => (
  <>
    {run.state === 'undone' && <StateBadge of={run.is_cancelled ? 'cancelled' : 'failed'} />}{' '}
    <StateBadge of={run.state} />{' '}
    {run.retry_at_ms !== undefined && <Badge tone="warn">{sagaText.value.retrying}</Badge>}
    {run.state !== 'undoing' && isCompensating(run) && <StateBadge of="undoing" />}
  </>
)

/** Whether a run is stuck until a worker has code that can replay it. Such a run is due, but not for a retry. */
export const awaitsCode = ({ state, due_at_ms, retry_at_ms }: RunSummary): boolean =>
  state === 'stuck' && due_at_ms !== undefined && retry_at_ms === undefined

/** Whether this entry of the journal is the record of `steps.patched`, and not a step. */
export const isPatch = ({ name }: RunStep): boolean => name.startsWith('patched: ')

/**
 * Whether a step's compensation is failing. `step.state` does not show that, because it describes the forward action.
 */
export const isCompensationFailing = (step: RunStep): boolean => step.compensation_failures !== undefined

/** Whether a step has failed, and waits for its next attempt. */
export const isRetried = (step: RunStep): boolean =>
  step.state === 'waiting' && step.failures > 0 && !isCompensationFailing(step)
