import { useState } from 'preact/hooks'
import type { RunDetails, RunStep } from '../../../../server/api/blocks/saga-routes.ts'
import type { Changed } from '../../../../server/api/schemas.ts'
import { apiPath, send } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'
import { AskButton } from './ask.tsx'
import { JsonField, MessageFields, withJson } from './json-field.tsx'
import { RepeatField, repeatIn } from './repeat-field.tsx'
import {
  awaitsCode,
  isCompensating,
  isCompensationFailing,
  isPatch,
  isRetried,
  sagaText,
} from './saga-state.tsx'

async function change({ saga, id }: RunDetails, action: string, body?: unknown): Promise<void> {
  const { changed } = await send<Partial<Changed>>(
    'POST',
    apiPath`/v1/sagas/${saga}/runs/${id}/${action}`,
    body,
  )
  if (changed === false) throw new Error(sagaText.value.unchanged)
}

function FromField({ run }: { readonly run: RunDetails }) {
  const { retry } = sagaText.value
  const [hasFrom, setHasFrom] = useState(false)
  const { cleanup_steps: cleanup } = run
  // Only a retry from before the cleanup steps compensates them, and the last such step is the one that failed.
  const cleanupAt = run.steps.findIndex(({ name }) => cleanup?.includes(name))
  const completed = (
    cleanup
      ? run.steps.slice(0, cleanupAt)
      : run.steps.filter(({ state }) => state === 'done' || state === 'skipped')
  ).filter((step) => !isPatch(step))
  if (!run.awaits_repair || completed.length === 0) return null
  return (
    <>
      <label>
        {cleanup ? sagaText.value.steps : retry.from}
        <select
          name="from"
          required={cleanup !== undefined}
          onChange={(event) => setHasFrom(event.currentTarget.value !== '')}
        >
          <option value="">{cleanup ? retry.choose : retry.keep}</option>
          {completed.map(({ name }) => (
            <option key={name} value={name}>
              {retry.repeat(name)}
            </option>
          ))}
        </select>
      </label>
      {hasFrom && (
        <label>
          {retry.messages}
          <select name="messages" required>
            <option value="">{retry.chooseMessages}</option>
            <option value="keep">{retry.keepMessages}</option>
            <option value="drop">{retry.dropMessages}</option>
          </select>
        </label>
      )}
      {hasFrom && (
        <label class="choice">
          <input type="checkbox" name="repeat" value={'"all"'} />
          {retry.repeatConfirmed}
        </label>
      )}
    </>
  )
}

const AcceptField = () => (
  <label class="choice">
    <input type="checkbox" name="accept" />
    {sagaText.value.retry.accept}
  </label>
)

const ReasonField = () => (
  <label>
    {sagaText.value.cancel.reason}
    <input name="reason" />
  </label>
)

const acceptedIn = (fields: FormData) => ({ accept_changes: fields.has('accept') || undefined })

interface RetryAllProps {
  readonly saga: string
  readonly filter: { readonly state: 'stuck' | 'undone'; readonly key: string | undefined }
}

export function RetryAllButton({ saga, filter }: RetryAllProps) {
  const { scope, [filter.state]: text } = sagaText.value.retryAll
  const title = text.title(filter.key === undefined ? saga : scope(saga, filter.key))
  const run = async (fields: FormData): Promise<string> => {
    const body = { ...filter, ...acceptedIn(fields), ...repeatIn(fields) }
    return text.done(
      (await send<{ retried: number }>('POST', apiPath`/v1/sagas/${saga}/retry`, body)).retried,
    )
  }
  const fields =
    filter.state === 'stuck' ? (
      <AcceptField />
    ) : (
      <RepeatField path={apiPath`/v1/sagas/${saga}/steps-in-doubt`} query={{ key: filter.key }} />
    )
  return (
    <ChangeButton confirm={{ ...text, title, fields }} run={run}>
      {text.verb}
    </ChangeButton>
  )
}

/** Guesses the message that a run waits for. A numbered step is a turn of a loop, and not the name of a message. */
const awaitedMessage = ({ waits_for, steps }: RunDetails): string | undefined =>
  waits_for.find(
    (name) => !/ \d+$/.test(name) && !steps.some((step) => step.name === name && isRetried(step)),
  )

/** The buttons that apply to a run in its state. */
export function RunActions({ run }: { readonly run: RunDetails }) {
  const { signal, restart, cancel, stop, retryNow } = sagaText.value
  const retry = { ...sagaText.value.retry, ...(run.is_retrying && retryNow) }
  const hasEnded = run.ended_at_ms !== undefined
  const isCancellable = run.state !== 'undone' && run.state !== 'stopped' && !isCompensating(run)
  return (
    <>
      {run.state === 'stuck' && (
        <ChangeButton
          isPrimary
          confirm={{
            ...retry,
            title: retry.title(run.id),
            detail: run.cleanup_steps ? retry.cleanup(run.cleanup_steps.join(', ')) : retry.detail,
            fields: awaitsCode(run) ? <AcceptField /> : <FromField run={run} />,
          }}
          run={(fields) =>
            change(run, 'retry', {
              from: fields.get('from') || undefined,
              keep_messages: fields.has('messages') ? fields.get('messages') === 'keep' : undefined,
              ...acceptedIn(fields),
              ...repeatIn(fields),
            }).then(() => retry.done(run.id))
          }
        >
          {retry.verb}
        </ChangeButton>
      )}
      {run.state === 'undone' && run.parent === undefined && (
        <ChangeButton
          confirm={{
            ...restart,
            title: restart.title(run.id),
            fields: <RepeatField path={apiPath`/v1/sagas/${run.saga}/runs/${run.id}/steps-in-doubt`} />,
          }}
          run={(fields) => change(run, 'restart', repeatIn(fields)).then(() => restart.done(run.id))}
        >
          {restart.verb}
        </ChangeButton>
      )}
      {!hasEnded && isCancellable && (
        <ChangeButton
          confirm={{
            ...signal,
            title: signal.title(run.id),
            fields: <MessageFields name={awaitedMessage(run)} />,
          }}
          run={async (fields) => {
            const name = String(fields.get('name'))
            await change(run, 'signal', withJson({ name }, 'data', fields.get('json')))
            return signal.done(name)
          }}
        >
          {signal.verb}
        </ChangeButton>
      )}
      {!hasEnded && isCancellable && <AskButton run={run} />}
      {isCancellable && (
        <ChangeButton
          confirm={{
            ...cancel,
            title: cancel.title(run.id),
            isDestructive: true,
            fields: <ReasonField />,
          }}
          run={async (fields) => {
            await change(run, 'cancel', { reason: fields.get('reason') || undefined })
            return cancel.done(run.id)
          }}
        >
          {cancel.verb}
        </ChangeButton>
      )}
      {!hasEnded && (
        <ChangeButton
          confirm={{
            ...stop,
            title: stop.title(run.id),
            detail: run.parent ? stop.childDetail : stop.detail,
            isDestructive: true,
            fields: <ReasonField />,
          }}
          run={async (fields) => {
            await change(run, 'stop', { reason: fields.get('reason') || undefined })
            return stop.done(run.id)
          }}
        >
          {stop.verb}
        </ChangeButton>
      )}
    </>
  )
}

/**
 * A button that skips a saga step. It is shown only for a step whose wait, failure or compensation blocks the run.
 */
export function SkipButton({ run, step }: { readonly run: RunDetails; readonly step: RunStep }) {
  const { skip } = sagaText.value
  // If the run is stuck but no compensation is failing, as when an `undo` was removed from the code, it is unknown
  // which step blocks it. So offer to skip any step that is not compensated yet.
  const isCandidate =
    run.state === 'stuck' &&
    !run.awaits_repair &&
    !run.is_retrying &&
    step.state !== 'undone' &&
    step.state !== 'undo-skipped' &&
    !run.steps.some(isCompensationFailing)
  const isCompensation = isCandidate || isCompensationFailing(step)
  const isHolding = run.awaits_repair && step.state === 'failed'
  const isGoingForward = run.error === undefined || (run.is_retrying && !isCompensating(run))
  const isBlocking = isCompensation || isHolding || (step.state === 'waiting' && isGoingForward)
  if (run.ended_at_ms !== undefined || !isBlocking) return null
  return (
    <ChangeButton
      label={skip.label(step.name)}
      confirm={{
        verb: skip.verb,
        title: skip.title(step.name),
        detail: isCompensation ? skip.compensation : isRetried(step) ? skip.retried : skip.detail,
        isDestructive: isCompensation,
        fields: !isCompensation && <JsonField title={skip.result} />,
      }}
      run={async (fields) => {
        await change(run, 'skip', withJson({ step: step.name }, 'result', fields.get('json')))
        return skip.done(step.name)
      }}
    >
      {skip.verb}
    </ChangeButton>
  )
}
