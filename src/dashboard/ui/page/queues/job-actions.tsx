import { type Signal, signal } from '@preact/signals'
import { useLayoutEffect } from 'preact/hooks'
import type { BulkRequest } from '../../../../server/api/blocks/job-routes.ts'
import type { JobSummary } from '../../../../server/api/blocks/job-schemas.ts'
import type { Changed } from '../../../../server/api/schemas.ts'
import { shortKey } from '../../view/short-key.ts'
import { RequestError } from '../polling/server.ts'
import { apiPath, send } from '../shell/api.ts'
import { ChangeButton, type Confirmation } from '../shell/change-button.tsx'
import { changeJobs } from './change-jobs.ts'
import { type CountedState, isCounted, queueText } from './job-state.tsx'

type Action = 'retry' | 'promote' | 'cancel' | 'discard'
type Job = Pick<JobSummary, 'id' | 'state' | 'is_dead_letter'>

const ACTIONS: Readonly<Record<CountedState, readonly Action[]>> = {
  waiting: ['cancel'],
  delayed: ['promote', 'cancel'],
  running: ['cancel'],
  failed: ['retry', 'discard'],
}
const REASON_CHARACTERS_MAX = 2_000

/**
 * The actions available for a job. A failed job that is not a dead letter has none, because its data is no longer
 * stored.
 */
export const actionsOf = ({ state, is_dead_letter }: Job): readonly Action[] =>
  isCounted(state) && (state !== 'failed' || is_dead_letter) ? ACTIONS[state] : []

/** Maps a button's action to the API's. The API has no `promote`: retrying a delayed job makes it due at once. */
const apiAction = (action: Action): BulkRequest['action'] => (action === 'promote' ? 'retry' : action)
const optionsIn = (fields: FormData): Pick<BulkRequest, 'reason' | 'keep_keys'> => ({
  reason: (fields.get('reason') as string | null) || undefined,
  keep_keys: fields.has('keep') || undefined,
})

function confirmation(action: Action, what: string): Confirmation {
  const { actions, changes } = queueText.value
  const { title, detail, verb } = actions[action]
  return {
    title: title(what),
    detail,
    // Use a longer label for cancelling a job, because a button that says only "Cancel" would seem to close the dialog.
    verb: action === 'cancel' ? changes.confirmCancel : verb,
    isDestructive: action === 'cancel' || action === 'discard',
    fields:
      action === 'cancel' ? (
        <label>
          {changes.reason}
          <input name="reason" maxLength={REASON_CHARACTERS_MAX} />
        </label>
      ) : (
        action === 'discard' && (
          <label class="choice">
            <input type="checkbox" name="keep" />
            <span>
              {changes.keepKeys}
              <small class="hint">{changes.keepKeysHint}</small>
            </span>
          </label>
        )
      ),
  }
}

interface JobActionsProps {
  readonly queue: string
  readonly job: Job
  readonly onDiscarded?: () => void
}

/** The buttons of one job. */
export function JobActions({ queue, job, onDiscarded }: JobActionsProps) {
  const { actions, changes } = queueText.value
  const what = changes.job(job.id)
  const run = async (action: Action, fields: FormData): Promise<string> => {
    const path = apiPath`/v1/queues/${queue}/jobs/${job.id}/${apiAction(action)}`
    const { changed } = await send<Changed>('POST', path, optionsIn(fields)).catch((error) => {
      throw error instanceof RequestError && error.code === 'not-unique'
        ? new Error(changes.notUnique)
        : error
    })
    if (!changed) throw new Error(changes.notChanged)
    if (action === 'discard') onDiscarded?.()
    return actions[action].done(what)
  }
  return (
    <>
      {actionsOf(job).map((action) => (
        <ChangeButton
          key={action}
          label={`${actions[action].verb} ${job.id}`}
          confirm={confirmation(action, what)}
          run={(fields) => run(action, fields)}
        >
          {actions[action].verb}
        </ChangeButton>
      ))}
    </>
  )
}

interface SelectionActionsProps {
  readonly queue: string
  readonly jobs: readonly Job[]
  readonly onDone: () => void
}

/** Bulk action buttons for the selected jobs. Each button shows how many of those jobs it applies to. */
export function SelectionActions({ queue, jobs, onDone }: SelectionActionsProps) {
  const { actions, changes } = queueText.value
  const button = (action: Action) => {
    const ids = jobs.filter((job) => actionsOf(job).includes(action)).map(({ id }) => id)
    const run = async (fields: FormData): Promise<string> => {
      const request = { action: apiAction(action), ids, ...optionsIn(fields) }
      const report = await changeJobs({ queue, request, done: actions[action].done, onProgress: () => true })
      onDone()
      return report
    }
    return (
      ids.length > 0 && (
        <ChangeButton key={action} confirm={confirmation(action, changes.jobs(ids.length))} run={run}>
          {actions[action].verb} ({ids.length})
        </ChangeButton>
      )
    )
  }
  return <>{(['retry', 'promote', 'cancel', 'discard'] as const).map(button)}</>
}

interface StateActionsProps {
  readonly queue: string
  readonly state: CountedState
  readonly filter: Pick<BulkRequest, 'name' | 'key'>
}

/** Bulk action buttons that apply to all jobs matching the current filter, including jobs beyond the displayed page. */
export function StateActions({ queue, state, filter: { name, key } }: StateActionsProps) {
  const { actions, changes, states } = queueText.value
  const which = state === 'failed' ? changes.deadLetters : changes.inState(states[state])
  const button = (action: Action) => {
    const progress: Progress = { jobs: signal(undefined), isShown: false }
    const asked = confirmation(action, changes.all(which, name, key && shortKey(key)))
    const fields = (
      <>
        {asked.fields}
        <ProgressLine of={progress} />
      </>
    )
    const onProgress = (jobs: number): boolean => {
      progress.jobs.value = jobs
      return progress.isShown
    }
    const run = (form: FormData): Promise<string> => {
      const request = { action: apiAction(action), state, name, key, ...optionsIn(form) }
      return changeJobs({ queue, request, done: actions[action].done, onProgress }).finally(() => {
        progress.jobs.value = undefined
      })
    }
    return (
      <ChangeButton
        key={action}
        confirm={{ ...asked, detail: `${asked.detail} ${changes.allPages}`, fields }}
        run={run}
      >
        {actions[action].all}
      </ChangeButton>
    )
  }
  return <>{ACTIONS[state].map(button)}</>
}

/**
 * The progress of a bulk action on jobs. The action continues only while `isShown` is true, so closing its dialog stops
 * it.
 */
interface Progress {
  readonly jobs: Signal<number | undefined>
  isShown: boolean
}

function ProgressLine({ of: progress }: { readonly of: Progress }) {
  useLayoutEffect(() => {
    progress.isShown = true
    return () => {
      progress.isShown = false
    }
  }, [progress])
  const jobs = progress.jobs.value
  return jobs === undefined ? null : <p role="status">{queueText.value.changes.progress(jobs)}</p>
}
