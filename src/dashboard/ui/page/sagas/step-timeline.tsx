import { useState } from 'preact/hooks'
import type { RunDetails, RunStep } from '../../../../server/api/blocks/saga-routes.ts'
import { formatCount } from '../../common/scale.ts'
import { Empty } from '../shell/loaded.tsx'
import { Badge, duration, fullTime } from '../shell/parts.tsx'
import { now } from '../state.ts'
import { SkipButton } from './run-actions.tsx'
import { isCompensationFailing, isPatch, isRetried, StateBadge, sagaText, tones } from './saga-state.tsx'
import { StepNotes } from './step-notes.tsx'

const SHOWN_AT_FIRST = 200

/** The steps of a run, each with a bar on a common time axis. */
export function StepTimeline({ run }: { readonly run: RunDetails }) {
  const [isWhole, setWhole] = useState(false)
  const text = sagaText.value
  const { steps, started_at_ms: fromMs } = run
  if (steps.length === 0) return <Empty text={text.noSteps} />
  const isOpen = ({ state }: RunStep): boolean => state === 'running' || state === 'waiting'
  const nextBeganMs = ({ state }: RunStep, i: number) =>
    state === 'stopped' ? undefined : steps[i + 1]?.began_at_ms
  // Compute when each step ended. A sleep step's end is not always recorded, so fall back on the next step's start.
  const ends = steps.map((step, i) =>
    Math.max(
      step.began_at_ms,
      step.ended_at_ms ?? (isOpen(step) ? now.value : (nextBeganMs(step, i) ?? run.ended_at_ms ?? 0)),
    ),
  )
  const lengthMs = ends.reduce((last, end) => Math.max(last, end), fromMs + 1) - fromMs
  const share = (ms: number): string => `${(100 * ms) / lengthMs}%`
  return (
    <div class="steps card">
      <div class="axis" aria-hidden="true">
        <p>
          <span>0</span>
          <span>{duration(lengthMs / 2)}</span>
          <span>{duration(lengthMs)}</span>
        </p>
      </div>
      <ol>
        {steps.slice(0, isWhole ? undefined : SHOWN_AT_FIRST).map((step, i) => {
          if (isPatch(step))
            return (
              <li key={step.name}>
                <span class="quiet">{step.name}</span>
                <span>
                  <Badge tone="neutral">{text.patch}</Badge>
                </span>
                <div class="notes">{text.patchNote}</div>
              </li>
            )
          const beganMs = Math.max(fromMs, step.began_at_ms)
          const isBlocked = isCompensationFailing(step)
          const tookMs = Math.max(0, ends[i]! - beganMs)
          return (
            <li key={step.name}>
              <b>{step.name}</b>
              <span>
                {isBlocked ? (
                  <Badge tone="bad">{text.compensationFailing}</Badge>
                ) : run.is_retrying && isRetried(step) ? (
                  <Badge tone="warn">{text.stepRetrying}</Badge>
                ) : (
                  <StateBadge of={step.state} />
                )}
              </span>
              <span class="took">{duration(tookMs)}</span>
              <span class="track" title={fullTime(beganMs)}>
                <i
                  class={`${tones[step.state]} ${isOpen(step) ? 'open' : ''}`}
                  style={{ left: share(beganMs - fromMs), width: share(tookMs) }}
                />
              </span>
              <span class="actions">
                <SkipButton run={run} step={step} />
              </span>
              <StepNotes run={run} step={step} />
            </li>
          )
        })}
      </ol>
      {!isWhole && steps.length > SHOWN_AT_FIRST && (
        <button type="button" onClick={() => setWhole(true)}>
          {text.allSteps(formatCount(steps.length))}
        </button>
      )}
    </div>
  )
}
