import type { Level } from '../../view/condition.ts'
import { KEPT_MS } from '../../view/histories.ts'
import { timeOfDay } from '../clock.ts'
import { age, messages, Text } from '../language.tsx'
import { goLive } from '../selected-time.ts'
import {
  condition,
  hasNodes,
  lostSince,
  moments,
  now,
  refusal,
  selectedAt,
  shownAt,
  since,
  warningText,
  why,
} from '../state.ts'

const signs: Readonly<Record<Level | 'lost', string>> = {
  well: 'M5 12.5l4.5 4.5L19 7.5',
  'going-on': 'M12 6v7.5M12 17.5v.1',
  electing: 'M7 12h.1M12 12h.1M17 12h.1',
  stopped: 'M7 7l10 10M17 7L7 17',
  lost: 'M9 8.5a3 3 0 1 1 4.2 2.8c-.8.4-1.2 1-1.2 1.9M12 17.5v.1',
}

/** The overall health of the cluster, and how long it has been in that state. */
export function Headline() {
  const { level, headline, meaning } = condition.value
  const { headline: headlines } = messages.value
  const lost = selectedAt.value === undefined ? lostSince.value : undefined
  if (lost !== undefined && refusal.value !== undefined) {
    return (
      <Verdict
        level="lost"
        headline={headlines.refused}
        age={headlines.since(timeOfDay(lost))}
        meaning={headlines.refusedMeaning}
        why={refusal.value}
      />
    )
  }
  if (lost !== undefined) {
    return (
      <Verdict
        level="lost"
        headline={headlines.lost}
        age={headlines.since(timeOfDay(lost))}
        meaning={hasNodes.value ? headlines.lostMeaning : messages.value.store.lost}
      />
    )
  }
  if (!hasNodes.value)
    return <Verdict level={level} headline={headline} age={timeOfDay(now.value)} meaning={meaning} />
  if (moments.value.length === 0) {
    return (
      <Verdict
        level="lost"
        headline={headlines.nothing}
        age={timeOfDay(shownAt.value)}
        meaning={headlines.nothingMeaning}
      />
    )
  }
  return <Verdict level={level} headline={headline} age={ageOf()} meaning={meaning} why={why.value} />
}

function ageOf(): string {
  if (condition.value.isAboutWarnings) return warningText.value.below
  if (since.value === undefined) return ''
  const lasted = shownAt.value - since.value
  const { long, lastedSince } = messages.value.headline
  return lasted > KEPT_MS - 5_000 ? long : lastedSince(age(lasted), timeOfDay(since.value))
}

interface VerdictProps {
  readonly level: Level | 'lost'
  readonly headline: string
  readonly age: string
  readonly meaning: string
  readonly why?: string | undefined
}

function Verdict({ level, headline, age, meaning, why }: VerdictProps) {
  return (
    <section class={`verdict ${level}`} aria-label={messages.value.headline.condition}>
      <svg class="sign" width="40" height="40" viewBox="0 0 24 24" aria-hidden="true">
        <circle cx="12" cy="12" r="11" />
        <path d={signs[level]} />
      </svg>
      <div>
        <h1 aria-live="polite">{headline}</h1>
        <p class="age">{age}</p>
      </div>
      <div class="meaning">
        <p>
          <Text of={meaning} />
        </p>
        {why !== undefined && <p>{why}</p>}
      </div>
    </section>
  )
}

/** Shows "Live", or the selected time with a button that returns to live. */
export function LiveMark() {
  const { live, noAnswer, ago, backToLive } = messages.value.headline
  if (selectedAt.value === undefined) {
    return (
      <span class={`live ${lostSince.value === undefined ? '' : 'lost'}`}>
        {lostSince.value === undefined ? live : noAnswer}
      </span>
    )
  }
  return (
    <button type="button" class="then" onClick={goLive}>
      {ago(timeOfDay(selectedAt.value), age(now.value - selectedAt.value))} <b>{backToLive}</b>
    </button>
  )
}
