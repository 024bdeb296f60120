import type { RunDetails } from '../../../../server/api/blocks/saga-routes.ts'
import { href } from '../../view/address.ts'
import { controlText } from '../controls/control-buttons.tsx'
import { shellText } from '../language.tsx'
import { apiPath, useApi } from '../shell/api.ts'
import { hasTraces } from '../shell/console-info.ts'
import { ErrorReport } from '../shell/error-report.tsx'
import { Loaded } from '../shell/loaded.tsx'
import { Badge, duration, Facts, Json, PageHead, Time } from '../shell/parts.tsx'
import { Reply } from './ask.tsx'
import { RunActions } from './run-actions.tsx'
import { awaitsCode, isCompensating, isRetried, RunBadge, runHref, sagaText } from './saga-state.tsx'
import { StepTimeline } from './step-timeline.tsx'

const INTERVAL_MS = 1_000

/** One run of a saga: its state, its steps on a timeline, and its input and result. */
export function RunPage({ saga, id }: { readonly saga: string; readonly id: string }) {
  const polled = useApi<RunDetails>(apiPath`/v1/sagas/${saga}/runs/${id}`, {}, INTERVAL_MS)
  const run = polled.found
  return (
    <>
      <PageHead
        title={id}
        crumbs={[
          [shellText.value.sections.sagas, href(['sagas'])],
          [saga, href(['sagas', saga])],
        ]}
        badge={
          run && (
            <>
              <RunBadge run={run} />
              {run.paused_by && (
                <Badge tone="warn">
                  {controlText.value[run.paused_by === 'key' ? 'pausedKey' : 'pausedSaga']}
                </Badge>
              )}
            </>
          )
        }
      >
        {run && <RunActions run={run} />}
      </PageHead>
      <Loaded of={polled}>{(found) => <Run run={found} />}</Loaded>
    </>
  )
}

function NextRetry({ run }: { readonly run: RunDetails }) {
  const text = sagaText.value
  // The run's own time can be that of a timer in another branch.
  const retries = run.is_retrying ? run.steps.filter(isRetried).flatMap((step) => step.due_at_ms ?? []) : []
  const retryAtMs = retries.length > 0 ? Math.min(...retries) : run.retry_at_ms
  if (retryAtMs !== undefined) return <Time ms={retryAtMs} />
  return <>{awaitsCode(run) ? text.needsCode : text.needsOperator}</>
}

function Run({ run }: { readonly run: RunDetails }) {
  const text = sagaText.value
  const { started_at_ms, ended_at_ms, due_at_ms, trace, key, parent } = run
  const isCancellation = run.is_cancelled && run.state !== 'stuck'
  const isStopped = run.state === 'stopped'
  return (
    <>
      {run.error !== undefined && !isCancellation && !isStopped && (
        <div class="banner bad">
          <ErrorReport message={run.error} details={run.error_details} />
        </div>
      )}
      {run.is_retrying && (
        <p class="retry-note">{isCompensating(run) ? text.retryingCompensationNote : text.retryingNote}</p>
      )}
      <Facts
        of={[
          [text.started, <Time ms={started_at_ms} />],
          [text.ended, ended_at_ms !== undefined && <Time ms={ended_at_ms} />],
          [text.duration, ended_at_ms !== undefined && duration(ended_at_ms - started_at_ms)],
          [text.waitsFor, run.waits_for.length > 0 && run.waits_for.join(', ')],
          [text.nextRetry, run.state === 'stuck' && <NextRetry run={run} />],
          [text.resumes, run.state !== 'stuck' && due_at_ms !== undefined && <Time ms={due_at_ms} />],
          [text.states.cancelled, isCancellation && run.error],
          [text.reason, isStopped && run.error],
          [text.key, key && <a href={href(['sagas', run.saga], { key })}>{key}</a>],
          [text.parent, parent && <a href={runHref(parent)}>{`${parent.saga}/${parent.id}`}</a>],
          [text.version, run.version],
          [text.generation, run.generation],
          [
            text.trace,
            trace !== undefined && (hasTraces.value ? <a href={href(['traces', trace])}>{trace}</a> : trace),
          ],
        ]}
      />
      <div class="side-by-side run-reports">
        {run.progress !== undefined && (
          <section>
            <h2>{text.progress}</h2>
            <Json of={run.progress} />
          </section>
        )}
        <Reply run={run} />
      </div>
      <h2>{text.steps}</h2>
      <StepTimeline run={run} />
      <div class="side-by-side">
        {(['input', 'result'] as const).map(
          (field) =>
            run[field] !== undefined && (
              <div key={field}>
                <h2>{text[field]}</h2>
                <Json of={run[field]} />
              </div>
            ),
        )}
      </div>
    </>
  )
}
